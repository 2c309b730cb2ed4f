package console

import (
	"fmt"
	"image"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/history"
)

// pointsOn returns points along a path of cubic Bézier curves.
func pointsOn(t *testing.T, path string) (points [][2]float64) {
	t.Helper()
	var numbers []float64
	for _, field := range strings.FieldsFunc(path, func(r rune) bool { return strings.ContainsRune("MC ", r) }) {
		number, err := strconv.ParseFloat(field, 64)
		if err != nil {
			t.Fatal(err)
		}
		numbers = append(numbers, number)
	}
	for n := numbers; len(n) >= 8; n = n[6:] {
		for step := range 21 {
			u, v := float64(step)/20, 1-float64(step)/20
			at := func(i int) float64 { return v*v*v*n[i] + 3*v*v*u*n[i+2] + 3*v*u*u*n[i+4] + u*u*u*n[i+6] }
			points = append(points, [2]float64{at(0), at(1)})
		}
	}
	return points
}

func boxOf(n *node) image.Rectangle { return image.Rect(n.X, n.Y, n.X+nodeWidth, n.Y+nodeHeight) }

func isWithin(p [2]float64, r image.Rectangle) bool {
	return p[0] >= float64(r.Min.X) && p[0] <= float64(r.Max.X) && p[1] >= float64(r.Min.Y) && p[1] <= float64(r.Max.Y)
}

func checkBoxes(t *testing.T, drawn *topology, flows []history.Flow) {
	t.Helper()
	for i, n := range drawn.Nodes {
		for _, other := range drawn.Nodes[:i] {
			if boxOf(n).Overlaps(boxOf(other)) {
				t.Fatalf("%s lies on %s: %v", n.Name, other.Name, flows)
			}
		}
		if !boxOf(n).In(drawn.Bounds) {
			t.Fatalf("%s lies outside of the drawing: %v", n.Name, flows)
		}
	}
}

func checkArrow(t *testing.T, drawn *topology, a arrow, f history.Flow) {
	t.Helper()
	points := pointsOn(t, a.Path)
	label := image.Rect(a.X-labelWidth/2, a.Y-labelHeight/2, a.X+labelWidth/2, a.Y+labelHeight/2)
	for _, n := range drawn.Nodes {
		near, inside := boxOf(n).Inset(-tip), boxOf(n).Inset(1)
		if isWithin(points[0], near) != (n.Name == f.From) || isWithin(points[len(points)-1], near) != (n.Name == f.To) {
			t.Fatalf("%s has a wrong end at %s: %s", a.Title, n.Name, a.Path)
		}
		for _, p := range points {
			if isWithin(p, inside) || !isWithin(p, drawn.Bounds.Inset(-1)) {
				t.Fatalf("%s is behind %s or outside of the drawing at %v", a.Title, n.Name, p)
			}
		}
		if label.Overlaps(inside) || !label.In(drawn.Bounds) {
			t.Fatalf("the label of %s is behind %s or outside of the drawing", a.Title, n.Name)
		}
	}
}

// chain returns the flows from a topic through some functions.
func chain(functions int) []history.Flow {
	flows := []history.Flow{{From: "in", To: "t/0"}}
	for i := 1; i < functions; i++ {
		flows = append(flows, history.Flow{From: fmt.Sprint("t/", i-1), To: fmt.Sprint("t/", i)})
	}
	return flows
}

func TestArrowsJoinTheirBoxesAndPassBehindNone(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		functions := 1 + random.IntN(10)
		flows := chain(functions)[random.IntN(2):] // Without the topic, a cycle may have no beginning.
		for range 1 + random.IntN(10) {
			from, to := fmt.Sprint("t/", random.IntN(functions+2)), fmt.Sprint("t/", random.IntN(functions+2))
			if random.IntN(3) == 0 {
				to = fmt.Sprint("out-", random.IntN(3))
			}
			flows = append(flows, history.Flow{From: from, To: to})
		}
		drawn := newTopology(flows, nil, nil)
		checkBoxes(t, drawn, flows)
		for i, a := range drawn.Arrows {
			checkArrow(t, drawn, a, flows[i])
		}
	}
}

func TestALongFlowIsDrawnFromTheTopDown(t *testing.T) {
	for functions := 1; functions < mostNodes; functions++ {
		drawn := newTopology(chain(functions), nil, nil)
		isDown := drawn.Nodes[0].X == drawn.Nodes[1].X
		if drawn.Bounds.Dx() > widestRightward || isDown != (functions > 4) {
			t.Errorf("%d functions in a row take %v", functions, drawn.Bounds)
		}
	}
}

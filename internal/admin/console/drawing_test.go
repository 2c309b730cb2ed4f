package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/history"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

func TestAChartHasItsLargestValueAtTheTop(t *testing.T) {
	end := time.Unix(1000, 0)
	points := []history.Point{{Time: end.Add(-5 * time.Minute), Inputs: 5}, {Time: end, Inputs: 10, Failures: 2, Kinds: map[string]int{"connect": 1, "status": 9}}}
	c := charts(points, true)[0]
	if c.Most != "10" || len(c.Lines) != 2 || c.Lines[0].Now != "10" ||
		c.Lines[0].Path != "M300 50.0L600 0.0" || c.Lines[1].Now != "2" || c.Lines[1].Path != "M300 100.0L600 80.0" {
		t.Errorf("%+v", c)
	}
	if !strings.HasPrefix(c.Lines[0].Area, c.Lines[0].Path) || !strings.HasSuffix(c.Lines[0].Area, "L600 100L300 100Z") {
		t.Errorf("the area is %s", c.Lines[0].Area)
	}
	for _, few := range [][]history.Point{nil, points[:1], {{Time: end}, {Time: end}}} { // no line, and no division by nothing
		for _, c := range charts(few, false) {
			if c.Lines[0].Path != "" {
				t.Errorf("of %d points: %+v", len(few), c)
			}
		}
	}
	if kinds := kindsOf(append(points, points...)); !slices.Equal(kinds, []kind{{"status", 18}, {"connect", 2}}) {
		t.Errorf("%+v", kinds)
	}
}

func TestTheDrawingOfWhatFlowsGoesFromLeftToRight(t *testing.T) {
	flows := []history.Flow{{From: "orders", To: "shop/cart", PerSecond: 12}, {From: "shop/cart", To: "shop/stock"}, {From: "shop/stock", To: "shop/cart"},
		{From: "shop/cart", To: "shop/cart"}, {From: "shop/cart", To: "receipts"}}
	drawn := newTopology(flows, []control.Function{{Function: "shop/stock", FailingAddresses: 1}, {Function: "shop/other"}}, nil)
	columns := map[string]int{}
	for _, n := range drawn.Nodes {
		columns[n.Name] = n.X / (rightward.boxAlong + rightward.gapAlong)
		if n.Failing != (n.Name == "shop/stock") || n.Function != (n.Path != "") {
			t.Errorf("%+v", n)
		}
	}
	if got := fmt.Sprint(columns); got != "map[orders:0 receipts:2 shop/cart:1 shop/stock:2]" {
		t.Errorf("the columns are %s", got)
	}
	if a := drawn.Arrows[0]; !a.Moving || a.Rate != "12/s" || a.Title != "orders to shop/cart: 12 messages per second" {
		t.Errorf("%+v", a)
	}
	if a := drawn.Arrows[1]; a.Moving || a.Rate != "" {
		t.Errorf("%+v", a)
	}
	var many []history.Flow
	for i := range mostNodes {
		many = append(many, history.Flow{From: "orders", To: fmt.Sprint("shop/", i)})
	}
	if newTopology(nil, nil, nil) != nil || newTopology(many, nil, nil) != nil {
		t.Error("something is drawn of nothing, or of too much")
	}
}

func TestAnEgressIsNotDrawnAsAFunction(t *testing.T) {
	flows := []history.Flow{{From: "shop/cart", To: "shop/bank"}, {From: "shop/cart", To: "shop/archive"}, {From: "shop/cart", To: "shop/stock"}}
	bank := control.HTTPEgress{Egress: "shop/bank"}
	down := control.HTTPEgress{Egress: "shop/bank", Down: &control.ServiceDown{}}
	drawn := newTopology(flows, []control.Function{{Function: "shop/stock"}}, []adminapi.WorkerHTTPEgress{{HTTPEgress: down}, {HTTPEgress: bank}})
	paths := map[string]string{"shop/cart": "/function?name=shop%2Fcart", "shop/stock": "/function?name=shop%2Fstock", "shop/bank": "/service?name=shop%2Fbank"}
	for _, n := range drawn.Nodes {
		if isBank := n.Name == "shop/bank"; n.Path != paths[n.Name] || n.Service != isBank || n.Failing != isBank {
			t.Errorf("%+v", n)
		}
	}
}

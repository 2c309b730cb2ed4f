package statefun_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// An edit chooses one of the changes of a test. A value may keep its List.
type edit struct {
	Change, N int
	List      []int
}

// resultsOf gives edits to two hopping windows, and returns their values and how many were decoded.
func resultsOf[V any](t *testing.T, edits []edit, together int, changes ...func(*V, edit)) (results []string, decoded int) {
	editType, seen := statefun.JSON[edit]("t/Edit"), map[*V]bool{}
	f := statefun.Windows[edit, V]{
		Message: editType, Size: 2 * time.Hour, Every: time.Hour,
		Time: func(edit) time.Time { return time.Unix(0, 0) },
		Add: func(v *V, e edit) error {
			seen[v] = true
			changes[e.Change](v, e)
			return nil
		},
		Result: func(_ *statefun.Context, w statefun.Window[V]) error {
			text, err := json.Marshal(&w.Value)
			results = append(results, string(text))
			return err
		},
	}.Function(driverAda.Type)
	h := statefuntest.NewWith(t, []statefun.Function{f}, statefuntest.Seed(uint64(len(edits))))
	for some := range slices.Chunk(edits, together) {
		var messages []statefun.TypedValue
		for _, e := range some {
			messages = append(messages, editType.Of(e))
		}
		h.SendAll(driverAda, messages...)
	}
	h.Advance(3 * time.Hour)
	return results, len(seen)
}

// batchesChangeNothing tries random sequences of changes. fast says whether the value stays decoded in a batch.
func batchesChangeNothing[V any](fast bool, changes ...func(*V, edit)) func(*testing.T) {
	return func(t *testing.T) {
		var inBatches, oneByOne int
		for seed := range 15 {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			edits := make([]edit, 3+2*seed)
			for i := range edits {
				edits[i] = edit{random.IntN(len(changes)), 1 + random.IntN(9), []int{1, 2, 3}}
			}
			want, all := resultsOf(t, edits, 1, changes...)
			got, some := resultsOf(t, edits, len(edits), changes...)
			if len(want) != 2 || !slices.Equal(got, want) {
				t.Fatalf("%v in batches:\n%v, one by one:\n%v", edits, got, want)
			}
			inBatches, oneByOne = inBatches+some, oneByOne+all
		}
		if isFast := inBatches < oneByOne*3/4; isFast != fast {
			t.Errorf("%d values were decoded in batches, and %d one by one", inBatches, oneByOne)
		}
	}
}

func bump(n int, targets ...*int) {
	for i, p := range targets {
		if p != nil {
			*p += n * (i + 1)
		}
	}
}

func firstOf(list []int) *int {
	if len(list) == 0 {
		return nil
	}
	return &list[0]
}

func TestSharedMemoryDoesNotMakeAWindowDependOnItsBatches(t *testing.T) {
	type (
		prices []int
		counts map[string]int
		inner  struct{ Open *int }
		Part   struct {
			N    int
			List []int
		}
		plain struct {
			inner
			Low, High *int
			Sum       int
			Array     [3]int
			List      []int
			Prices    prices
			Map       map[string]int
			Counts    counts
			Own       Part
			Other     *Part
		}
	)
	number, list, table := 0, []int{0, 0}, map[string]int{}
	t.Run("fields", batchesChangeNothing(true,
		func(v *plain, e edit) { v.Low, v.High, v.Open = &e.N, &e.N, &e.N },
		func(v *plain, _ edit) { v.Low, v.High = v.High, v.Low },
		func(v *plain, _ edit) { v.Low, v.High, v.Other = &v.Sum, &v.Array[1], &v.Own },
		func(v *plain, e edit) { v.List, v.Own.List, v.High = e.List, e.List[1:], &e.List[1] },
		func(v *plain, _ edit) { v.Prices, v.Open = v.List, firstOf(v.List) },
		func(v *plain, _ edit) { v.List = v.Array[:2] },
		func(v *plain, e edit) { v.List = append(v.List[min(1, len(v.List)):], e.N, e.N) },
		func(v *plain, _ edit) { v.Map = map[string]int{}; v.Counts = v.Map },
		func(v *plain, _ edit) { v.Low, v.Prices, v.Counts = &number, list, table },
		func(v *plain, e edit) {
			bump(e.N, v.Low, v.High, v.Open, &v.Sum, &v.Array[0], firstOf(v.List), firstOf(v.Prices), firstOf(v.Own.List))
			if v.Counts != nil {
				v.Counts["a"] += e.N
			}
			if v.Other != nil {
				bump(e.N, &v.Other.N, firstOf(v.Other.List))
			}
		}))
	t.Run("a global is the whole value", batchesChangeNothing(true,
		func(v *[]int, _ edit) { *v = list[:0] },
		func(v *[]int, e edit) { *v = append(slices.Clip(*v), e.N) },
		func(v *[]int, _ edit) { *v = list },
		func(v *[]int, e edit) { bump(e.N, firstOf(*v)) }))
	type book struct {
		Best *Part
		All  map[int]*Part
	}
	t.Run("a field and an element", batchesChangeNothing(true,
		func(v *book, e edit) {
			v.All = map[int]*Part{0: {List: e.List}, 1: {List: e.List}, 2: {List: list}, 3: nil}
		},
		func(v *book, e edit) { v.Best = v.All[e.N%4] },
		func(v *book, e edit) {
			if p := v.All[e.N%4]; p != nil {
				bump(e.N, &p.N, firstOf(p.List))
			}
		}))
	if number != 0 || !slices.Equal(list, []int{0, 0}) || len(table) != 0 {
		t.Errorf("a later message has changed a global: %v, %v, %v", number, list, table)
	}
}

func TestElementsThatShareMemoryDoNotMakeAWindowDependOnItsBatches(t *testing.T) {
	type (
		inner struct{ Open *int }
		node  struct {
			N           int
			Left, Right *node
		}
	)
	t.Run("elements of a slice", batchesChangeNothing(true,
		func(v *[]*int, e edit) { *v = append(*v, &e.N, &e.N) },
		func(v *[]*int, e edit) { bump(e.N, *v...) }))
	t.Run("elements of an array", batchesChangeNothing(true,
		func(v *[2]inner, e edit) { v[0].Open, v[1].Open = &e.N, &e.N },
		func(v *[2]inner, e edit) { bump(e.N, v[0].Open) }))
	t.Run("elements of a map", batchesChangeNothing(true,
		func(v *map[int][]int, e edit) { *v = map[int][]int{0: e.List, 1: e.List} },
		func(v *map[int][]int, e edit) { bump(e.N, firstOf((*v)[0])) }))
	t.Run("a tree", batchesChangeNothing(false,
		func(v *node, _ edit) { v.Left = &node{}; v.Right = v.Left },
		func(v *node, e edit) {
			if v.Left != nil {
				v.Left.N += e.N
			}
		}))
}

// halvedOnReading has no method for writing.
type halvedOnReading int

func (h *halvedOnReading) UnmarshalJSON(text []byte) error {
	n, err := strconv.Atoi(string(text))
	*h = halvedOnReading(n / 2)
	return err
}

func TestWhatJSONChangesDoesNotMakeAWindowDependOnItsBatches(t *testing.T) {
	type (
		optional struct {
			List []int `json:",omitempty"`
			Nils int
		}
		timed struct {
			Last  time.Time
			All   []time.Time
			ByKey map[int]time.Time
			Zones string
		}
		texts struct {
			Text  string
			Bytes int
		}
	)
	zone := time.FixedZone("Somewhere", 5400)
	t.Run("omitempty", batchesChangeNothing(true,
		func(v *optional, _ edit) { v.List = []int{} },
		func(v *optional, _ edit) {
			if v.List == nil {
				v.Nils++
			}
		}))
	t.Run("zones", batchesChangeNothing(true,
		func(v *timed, e edit) {
			v.Last = time.Unix(int64(e.N), 0).In(zone)
			v.All, v.ByKey = slices.Repeat([]time.Time{v.Last}, 20), map[int]time.Time{0: v.Last}
		},
		func(v *timed, _ edit) {
			for _, at := range append([]time.Time{v.Last, v.ByKey[0]}, v.All...) {
				v.Zones += at.Format("MST")[:1]
			}
		}))
	t.Run("times as keys", batchesChangeNothing(false, func(v *map[time.Time]int, _ edit) {
		at := time.Unix(0, 0).In(zone)
		*v = map[time.Time]int{at: (*v)[at] + 1}
	}))
	t.Run("a cut text", batchesChangeNothing(false,
		func(v *texts, _ edit) { v.Text = "é"[:1] },
		func(v *texts, _ edit) { v.Text = "é" },
		func(v *texts, _ edit) { v.Bytes += len(v.Text) }))
	t.Run("a cut key in a large map", batchesChangeNothing(false, func(v *map[string]int, e edit) {
		if *v == nil {
			*v = map[string]int{}
			for i := range 20 {
				(*v)[strconv.Itoa(i)] = 0
			}
		}
		(*v)["é"[:1]] += e.N
	}))
}

func TestATypeThatJSONReadsOtherwiseDoesNotMakeAWindowDependOnItsBatches(t *testing.T) {
	t.Run("a pointer to nil", batchesChangeNothing(false, func(v **[]int, e edit) {
		if *v == nil {
			*v = new([]int)
		} else {
			**v = append(**v, e.N)
		}
	}))
}

func TestAWindowRefusesAValueThatHalfAnEncodingChanges(t *testing.T) {
	f := tipWindows(func(v *halvedOnReading, _ hourlyTips) error {
		*v += 10
		return nil
	})
	mustContain(t, fmt.Sprint(statefuntest.New(t, f).Try(driverAda, tipAt(5, 0))), "MarshalJSON")
}

func TestAFloatThatJSONRefusesFailsItsMessageInABatchToo(t *testing.T) {
	f := tipWindows(func(v *float64, m hourlyTips) error {
		*v = []float64{math.NaN(), 1}[m.Cents[0]]
		return nil
	})
	for seed := range uint64(10) {
		failure := func() (value any) {
			defer func() { value = recover() }()
			statefuntest.NewWith(nil, []statefun.Function{f}, statefuntest.Seed(seed)).SendAll(driverAda, tipAt(5, 0), tipAt(5, 1))
			return nil
		}()
		mustContain(t, fmt.Sprint(failure), "unsupported value: NaN")
	}
}

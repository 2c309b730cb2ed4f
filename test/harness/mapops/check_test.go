package mapops

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// evidence is what a correct worker leaves after one command.
type evidence struct {
	results []result
	rows    map[string][]byte
	last    state.Map
}

func (e *evidence) put(m state.Map, key string) {
	value, _ := statefun.String.Encode("v")
	e.rows[string(m.Keys().Row(key))] = state.AppendEntry(nil, state.Entry{Bytes: value})
}

func checkAfter(change func(*evidence)) Report {
	l, e := NewLoad("", 1, 1), evidence{rows: map[string][]byte{}}
	l.command(0, Operation{Do: opPut, Keys: []string{"b", "", "aa"}, Value: "v"}, Operation{Do: opTake, Limit: 2, Reverse: true})
	for _, function := range Targets {
		e.results = append(e.results, result{Function: function, Read: [][]string{nil, {"b=v", "aa=v"}}})
		name, _ := protocol.ParseTypeName(string(function))
		e.last = state.NewMap(protocol.Address{Type: name, ID: "m0"}, "plain")
		e.rows[string(state.ValueKey(e.last.Address, "plain"))] = state.AppendValue(nil, e.last.Head(mapstate.Type("text", "t/t")))
		e.put(e.last, "")
	}
	change(&e)
	for offset, r := range e.results {
		value, _ := json.Marshal(r)
		l.Add(&kgo.Record{Offset: int64(offset), Value: value})
	}
	return l.Check(e.rows)
}

func TestRowsThatWaitForTheSweepAreOnlyCounted(t *testing.T) {
	r := checkAfter(func(e *evidence) {
		cleared := state.NewMap(e.last.Address, "plain")
		e.put(cleared, "b")
		e.put(state.NewMap(protocol.Address{Type: protocol.TypeName{Namespace: "other", Name: "f"}, ID: "m0"}, "plain"), "b")
		e.rows[string(cleared.MarkKey())] = state.AppendEntry(nil, state.Entry{})
	})
	if len(r.Wrong) > 0 || r.Operations != 4 || r.Entries != 2 || r.Unswept != 2 {
		t.Errorf("got %+v, want 4 operations, 2 entries and 2 unswept rows", r)
	}
}

func TestTheCheckFindsEachFault(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*evidence)
		want   string
	}{
		"a wrong order":    {func(e *evidence) { e.results[0].Read[1] = []string{"aa=v", "b=v"} }, "a sorted map gives"},
		"a lost result":    {func(e *evidence) { e.results = e.results[1:] }, "want one of each"},
		"a doubled result": {func(e *evidence) { e.results[0] = e.results[1] }, "want one of each"},
		"a lost deletion":  {func(e *evidence) { e.put(e.last, "b") }, "a sorted map has"},
		"a lost entry":     {func(e *evidence) { delete(e.rows, string(e.last.Keys().Row(""))) }, "a sorted map has"},
		"a lost head":      {func(e *evidence) { delete(e.rows, string(state.ValueKey(e.last.Address, "plain"))) }, "a sorted map has"},
	} {
		if r := checkAfter(test.change); len(r.Wrong) != 1 || !strings.Contains(r.Wrong[0], test.want) {
			t.Errorf("%s: found %q, want %q", name, r.Wrong, test.want)
		}
	}
}

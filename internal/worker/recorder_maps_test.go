package worker

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// tallyWords adds a stroke to the state count, and one to the entry of the map words that its message names.
func tallyWords(out http.ResponseWriter, _ *http.Request, call *callOf) bool {
	declared, word := mapstate.Type("text", "test/state"), string(call.arguments[0])
	view, _ := mapstate.ParseView(call.states["words"])
	strokes, known := view.Lookup(word)
	switch {
	case !call.knows("count"):
		out.Write(missing("count"))
	case !call.knows("words"):
		out.Write(missingOf(declared, "words"))
	case !known:
		wanted := mapstate.Wanted{Messages: 1, Reads: []mapstate.Read{{Map: "words", Keys: []string{word}}}}
		out.Write(protocol.AppendAnswer(nil, &protocol.Answer{Incomplete: true, Wanted: wanted.Append(nil)}))
	default:
		var r reply
		changes := mapstate.Changes{Entries: []mapstate.Entry{{Key: word, Value: fmt.Appendf(nil, "%s|", strokes)}}}
		r.setOf(mapstate.ChangesTypeOf(declared), "words", string(changes.Append(nil)))
		r.set("count", string(call.states["count"])+"|")
		r.egress("test/out", "out", call.target.ID, fmt.Sprint(len(call.states["count"])+1, word, len(strokes)+1))
		out.Write(r.bytes())
	}
	return true
}

func TestAMapIsRecordedByItsEntriesAndIsNotReverted(t *testing.T) {
	virtual.Test(t, testAMapIsRecordedByItsEntriesAndIsNotReverted)
}

func testAMapIsRecordedByItsEntriesAndIsNotReverted(t *testing.T) {
	l, id := newCanaryLab(t, lookingBack, tallyWords, nil), idsOf(false, 1)[0]
	l.putFor(id, "a")
	l.expect(id, "1a1")
	time.Sleep(time.Second) // On the virtual clock, both calls could have the same time.
	l.putFor(id, "b")
	l.expect(id, "1a1", "2b1")
	calls, _ := l.callsOf(id)
	beforeSecond := calls[0].Time
	for _, states := range [][]string{nil, {"count", "words"}} {
		_, err := l.worker.Control().Revert(t.Context(), functionAt(id), beforeSecond, control.Change{States: states})
		if !errors.Is(err, control.ErrInvalid) || !strings.Contains(err.Error(), `"words" cannot be brought back: it is a map`) {
			t.Fatalf("a revert of %q: %v", states, err)
		}
	}
	if _, err := l.worker.Control().Revert(t.Context(), functionAt(id), beforeSecond, control.Change{States: []string{"count"}}); err != nil {
		t.Fatal(err)
	}
	l.putFor(id, "b")
	l.expect(id, "1a1", "2b1", "2b2")
	for _, change := range []control.Change{
		{Action: control.ActionSetEntry, State: "words", Key: "a", Type: mapstate.Type("text", "test/state"), Value: []byte("x")}, {Action: control.ActionDeleteState, State: "words"},
	} {
		if _, err := l.worker.Control().Change(t.Context(), functionAt(id), change); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	calls, _ = l.callsOf(id)
	for _, c := range slices.Backward(calls) {
		m := recording.MapOf("words", c.States, &c.Answer)
		read, _ := recording.SplitReads(&m.Read)
		got = append(got, fmt.Sprintf("%s %s %s %t", c.Outcome, read, m.Changed, m.Cleared))
	}
	want := []string{
		"answered [] map[a:|] false", "answered [{b }] map[b:|] false", "changed [] map[] false", "answered [{b |}] map[b:||] false",
		"changed [{a |}] map[a:x] false", "changed [] map[] true",
	}
	if !slices.Equal(got, want) || !mapstate.IsViewType(calls[0].States[0].Type) {
		t.Errorf("the calls are %q, the last one with %+v", got, calls[0].States)
	}
}

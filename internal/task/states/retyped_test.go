package states

import (
	"errors"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A call knows what its function declared when it was made. Only another type is news, and that a state is gone over which it fails.
func TestACallKnowsWhatIsNewInADeclaration(t *testing.T) {
	for _, c := range []struct {
		declares, atFault string
		news              bool
	}{
		{"total:t/int seen:t/int", "", false},
		{"seen:t/int", "", false}, // the rest may be used without a declaration
		{"seen:t/int", "total", true},
		{"total:t/string seen:t/int", "", true},
		{"total:t/int seen:t/int more:t/int", "other", false},
	} {
		call := &Batch{states: []known{{spec: protocol.StateSpec{Name: "total", Type: "t/int"}}, {spec: protocol.StateSpec{Name: "seen", Type: "t/int"}}}}
		var declared []protocol.StateSpec
		for word := range strings.FieldsSeq(c.declares) {
			name, typename, _ := strings.Cut(word, ":")
			declared = append(declared, protocol.StateSpec{Name: name, Type: typename})
		}
		if news := call.Renews(declared, c.atFault); news != c.news {
			t.Errorf("%s, failing over %q: news: %v", c.declares, c.atFault, news)
		}
	}
}

// Two versions of a function with different types may answer in turn. Each call asks a few times, and then fails like any other.
func TestACallDoesNotAskForEver(t *testing.T) {
	call := &Batch{states: []known{{spec: protocol.StateSpec{Name: "total", Type: "t/int"}}}}
	asked := 0
	for ; call.MayRenew() && asked < 100; asked++ {
		call.Renews([]protocol.StateSpec{{Name: "total", Type: "t/string"}}, "")
	}
	if asked != mostRenewed {
		t.Errorf("it asks %d times", asked)
	}
	if !call.Doubt(errors.New("refused")) || call.Doubt(errors.New("refused")) {
		t.Error("an answer that is refused twice is sent for a third time")
	}
}

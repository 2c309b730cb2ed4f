package failures

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// Hundreds of addresses fail for one reason, and one for another: the log warns of each reason once a minute, and says how many
// failures it has hidden.
func TestTheLogWarnsOfAKindOfFailureOnceAMinute(t *testing.T) {
	t.Parallel()
	log, now := Warnings{}, time.Unix(1000, 0)
	fn := protocol.TypeName{Namespace: "test", Name: "f"}
	large := &invoker.Error{Kind: invoker.KindAnswerTooLarge}
	warns := func(err error) (n, hidden int) {
		for range 300 {
			level, before := log.Level(fn, err, now)
			if level == slog.LevelWarn {
				n, hidden = n+1, before
			}
		}
		return n, hidden
	}
	for minute, want := range []int{0, 299} {
		if n, hidden := warns(large); n != 1 || hidden != want {
			t.Errorf("minute %d: %d warnings, %d failures were hidden before, want 1 and %d", minute, n, hidden, want)
		}
		now = now.Add(failureLogged)
	}
	for _, err := range []error{&invoker.Error{Kind: invoker.KindStatus}, &egress.Refusal{Topic: "a"}, &egress.Refusal{Topic: "b"}} {
		if n, _ := warns(err); n != 1 {
			t.Errorf("%d warnings of another reason, %v", n, err)
		}
	}
	for i := range 3 * mostFailures {
		log.Level(protocol.TypeName{Namespace: "test", Name: fmt.Sprint("f", i)}, large, now)
	}
	if len(log) > mostFailures {
		t.Errorf("%d kinds are remembered", len(log))
	}
}

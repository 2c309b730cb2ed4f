package failures

import (
	"errors"
	"fmt"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// Every failure that ends a message has a word of its own.
func TestTheReasonOfADeadLetter(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		"refused":           fmt.Errorf("%w: for a test", calls.ErrRefused),
		"state-type":        fmt.Errorf("state: %w", &states.Retyped{Err: errors.New("for a test")}),
		"overflow":          ErrOverflow,
		"request-too-large": &invoker.Error{Kind: invoker.KindRequestTooLarge, Err: invoker.ErrTooLarge},
		"closed":            &invoker.Error{Kind: invoker.KindClosed},
		"other":             errors.New("for a test"),
	} {
		if got := Reason(err); got != want {
			t.Errorf("%v is %s, want %s", err, got, want)
		}
	}
	for _, err := range []error{mapstate.ErrTooManyBytes, mapstate.ErrTooManyRounds} {
		if got := Reason(err); got != "refused" {
			t.Errorf("%v is %s, want refused", err, got)
		}
	}
}

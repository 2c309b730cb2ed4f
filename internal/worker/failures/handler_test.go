package failures

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/calls"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// Addresses whose topic may be fixed at any time are tried again after seconds, but many of them no oftener than all
// others are. Of thousands that fail only some are tried again each second, or nobody else would be called.
func TestTheWaitOfAFailingAddressGrowsWithItsFailuresAndWithTheOthers(t *testing.T) {
	t.Parallel()
	missing := fmt.Errorf("%w: %w", calls.ErrRefused, &egress.Refusal{Topic: "t", Reason: egress.UnknownTopic, Detail: errors.New("missing")})
	for _, test := range []struct {
		attempts, parked int
		err              error
		want             time.Duration
	}{
		{1, 1, missing, firstBackoff}, {20, 1, missing, fixableBackoff}, {20, 1000, missing, 10 * time.Second}, {20, 1 << 20, missing, MaxBackoff},
		{1, 1, calls.ErrRefused, firstBackoff}, {1, 3000, calls.ErrRefused, 3 * time.Second}, {1, 1 << 20, missing, MaxBackoff}, {20, 1, calls.ErrRefused, MaxBackoff},
		{20, 1, &egress.Refusal{Topic: "t", Reason: egress.OwnTopic, Detail: errors.New("own")}, MaxBackoff},
	} {
		if got := backoffFor(test.attempts, test.parked, test.err); got != test.want {
			t.Errorf("after %d failures beside %d others: %v, want %v (%v)", test.attempts, test.parked, got, test.want, test.err)
		}
	}
}

func TestAnAddressThatFindsNoServerIsRetriedSoon(t *testing.T) {
	if wait := backoffFor(100, 1, &invoker.Error{Kind: invoker.KindConnect, Reach: invoker.ReachedNever}); wait != fixableBackoff {
		t.Errorf("it waits for %v", wait)
	}
}

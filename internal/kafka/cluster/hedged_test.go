package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAHedgedRequestGetsPastASlowBrokerThatIsPickedThreeTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var requests atomic.Int32
		answered, err := hedged(ctx, hedgeAfter, func(ctx context.Context) (int32, error) {
			number := requests.Add(1)
			if number <= 3 {
				<-ctx.Done()
			}
			return number, ctx.Err()
		})
		if answered != 4 || err != nil {
			t.Errorf("got the result of request %d (%v), want that of the fourth", answered, err)
		}
	})
}

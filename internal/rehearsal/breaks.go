package rehearsal

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/invoker"
)

// pausesAlone come before the tries of a call whose connection broke, with no other call in flight. The first try may still meet the process that
// another call has ended, or a proxy that closes connections until there is a new one.
var pausesAlone = [...]time.Duration{100 * time.Millisecond, time.Second}

// mostUnreached is after how many calls that broke alone the others are not repeated, as long as no function has shown itself.
const mostUnreached = 2

// byChance says that the example of a failure is not its cause.
const byChance = "worked when repeated alone: the server's process may have ended by chance, see its log"

// breaks finds out whose doing broken connections are. With some SDKs a function that fails ends its process, and with it all other calls that are
// there or come in its last moments.
type breaks struct {
	any atomic.Bool

	inFlight sync.RWMutex // read by each call; written by one that is made alone, which may change the rest
	culprits int          // calls that broke alone too
	victims  map[*recording.Call]bool
}

// send makes a call, and again alone if its connection breaks.
func (e *endpoint) send(ctx context.Context, c *recording.Call, request []byte) ([]byte, error) {
	b := &e.breaks
	b.inFlight.RLock()
	body, broken := e.sendPatiently(ctx, c.Target.Type, request)
	b.inFlight.RUnlock()
	if !isBroken(broken) {
		return body, broken
	}
	b.any.Store(true)
	b.inFlight.Lock()
	defer b.inFlight.Unlock()
	if b.culprits >= mostUnreached && !e.wasReached() {
		return nil, broken
	}
	for _, pause := range pausesAlone {
		backoff.Sleep(ctx, pause)
		if body, err := e.sendPatiently(ctx, c.Target.Type, request); !isBroken(err) {
			if b.victims == nil {
				b.victims = map[*recording.Call]bool{}
			}
			b.victims[c] = true
			return body, err
		}
	}
	b.culprits++
	return nil, broken
}

func isBroken(err error) bool {
	var failed *invoker.Error
	return errors.As(err, &failed) && failed.Kind == invoker.KindClosed
}

// unexplained takes the failure of a call whose connection broke, if no call is to blame: then the process ends by chance, or of calls side by
// side, and that must not pass. No call may be in flight.
func (b *breaks) unexplained(c *recording.Call) *result {
	broke := b.victims[c]
	if delete(b.victims, c); !broke || b.culprits > 0 {
		return nil
	}
	return failure(invoker.KindClosed, byChance)
}

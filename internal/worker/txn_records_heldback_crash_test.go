package worker

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A worker dies while it holds messages back. The other one has both partitions then, and could hand new messages over directly: they must not
// overtake those that wait.
func TestMessagesThatAreHeldBackComeOnceAndInOrderAfterACrash(t *testing.T) {
	virtual.Test(t, testMessagesThatAreHeldBackComeOnceAndInOrderAfterACrash)
}

func testMessagesThatAreHeldBackComeOnceAndInOrderAfterACrash(t *testing.T) {
	here, there := idIn(0, 2, 0), idIn(1, 2, 0)
	l := newLab(t, setting{}, func(ctx context.Context, call *callOf, r *reply) error {
		if call.target.ID == here {
			for _, a := range call.arguments {
				r.send(functionAt(there), string(a))
			}
		}
		return echo(ctx, call, r)
	})
	l.up()
	other := l.beside("w2")
	other.up()
	l.until("each has a partition", func() bool { return l.ownsOne() && other.ownsOne() })
	denied := l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "app-mailbox", Err: kerr.TopicAuthorizationFailed, Count: -1})
	var sent, received []string
	send := func(n int) {
		for range n {
			i := len(sent)
			l.put("in", 0, here, fmt.Sprint("r", i))
			sent, received = append(sent, fmt.Sprint(i+1, ":r", i)), append(received, fmt.Sprint(i+1, ":r", i))
		}
		l.expect(here, sent...)
	}
	send(20)
	dies, stays := l, other
	if other.owns(0) {
		dies, stays = other, l
	}
	dies.kill()
	dies.sessionOver()
	stays.until("it has all partitions", func() bool { return stays.owns(0, 1) })
	send(20)
	if got := l.outputs()[there]; len(got) > 0 {
		t.Errorf("these have overtaken others: %v", got)
	}
	denied.Remove()
	stays.loop(func(w *runningWorker) { w.held.Retry("app-mailbox") }) // as after the time for which it is not tried again
	send(20)
	stays.expect(there, received...)
	stays.until("nothing is held back", func() bool { _, n := stays.withheld(); return n == 0 })
	stays.settled()
}

package worker

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The first JoinGroup of a process reaches the coordinator once more, and takes the name from the worker that runs. There is no second worker.
func TestALateJoinIsNoRival(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*lab){"of this process": nil, "of the process before": (*lab).kill, "of a process on another disk": (*lab).killAndWipe} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newLab(t, setting{partitions: 1}, echo)
			if end == nil {
				l.change = longSession // for whose end the worker need not wait
			}
			var late atomic.Pointer[kmsg.JoinGroupRequest]
			l.cluster.ControlKey(int16(kmsg.JoinGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
				join := *r.(*kmsg.JoinGroupRequest)
				late.CompareAndSwap(nil, &join)
				return nil, nil, false
			})
			l.up()
			l.put("in", 0, "K", "r0")
			l.expect("K", "1:r0")
			if end != nil {
				end(l)
				l.up()
			}
			if _, err := late.Load().RequestWith(t.Context(), connect(t, l.brokers, kgo.ClientID("w1/late"))); err != nil {
				t.Fatal(err)
			}
			l.says("FENCED_INSTANCE_ID")
			l.put("in", 0, "K", "r1")
			l.expect("K", "1:r0", "2:r1")
			time.Sleep(10 * time.Second)
			l.recovers()
		})
	}
}

package worker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/balance"
)

func TestAWorkerThatTheGroupHasNoPartitionsForIsReady(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{"classic": moduleText, "consumer": consumerGroup, "standby": replaced("  id: app", "  id: app\n  standbyReplicas: 1")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			owner := newLab(t, setting{partitions: 1, module: text}, echo)
			owner.up()
			spare := owner.beside("w2")
			spare.change = func(c *Config) { c.WorkerID, c.SessionTimeout = spare.name, 2*time.Second }
			spare.start()
			spare.until("it is ready", func() bool { return spare.worker.Ready() == nil })
			spare.says("no partitions for this worker")
			if err := owner.stop(); err != nil {
				t.Fatal(err)
			}
			spare.until("it runs the partition", func() bool { return spare.owns(0) })
		})
	}
}

func TestAWorkerThatIsAboutToGetPartitionsIsNotReady(t *testing.T) {
	t.Parallel()
	owner := newLab(t, setting{partitions: 1, change: longSession}, echo)
	owner.up()
	spare := owner.beside("w2")
	spare.start()
	spare.until("it says what it waits for", func() bool { return strings.Contains(fmt.Sprint(spare.worker.Ready()), "has not given it partitions") })
	spare.loop(func(w *runningWorker) {
		joined := time.Unix(0, w.owned.member.grouped.Load())
		for _, step := range []struct {
			after   time.Duration
			follows []balance.Follow
			ready   bool
		}{{spareAfter - time.Second, nil, false}, {time.Hour, []balance.Follow{{WarmUp: true}}, false}, {time.Hour, []balance.Follow{{}}, true}} {
			w.now, w.standbys.wanted = joined.Add(step.after), step.follows
			w.noticeSpare()
			if err := spare.worker.Ready(); (err == nil) != step.ready {
				t.Errorf("%+v: readiness says %v", step, err)
			}
		}
		w.now, w.standbys.wanted = time.Now(), nil
	})
}

package e2e

import (
	"fmt"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestRestartWithManyAddresses gives many addresses a state, and starts the worker again: after a kill, after a clean stop, and with its
// folder gone. Each address finds its state each time. The scenario restart of test/bench measures how long such starts take.
func TestRestartWithManyAddresses(t *testing.T) {
	t.Parallel()
	const addresses, restored = 3000, "statefun_worker_restored_rows_total"
	onEachBroker(t, func(t *testing.T, c *cluster) {
		s := newScripted(t, c)
		round := 0
		startAndVisitAll := func() *worker {
			w := s.app.startReady()
			records := make([]*kgo.Record, addresses)
			for i := range records {
				records[i] = s.input(fmt.Sprint("address-", i), round)
			}
			c.send(t, records...)
			round++
			s.out.AwaitRecords(t, round*addresses)
			return w
		}
		startAndVisitAll().Kill()
		startAndVisitAll().stop()

		w := startAndVisitAll()
		if rows := w.metric(restored); rows >= addresses {
			t.Errorf("a worker on its own folder has replayed %v rows for %d addresses", rows, addresses)
		}
		w.Kill()

		if err := os.RemoveAll(s.app.folder); err != nil {
			t.Fatal(err)
		}
		w = startAndVisitAll()
		if rows := w.metric(restored); rows < addresses {
			t.Errorf("a worker on an empty folder has replayed %v rows for %d addresses", rows, addresses)
		}
		w.stop()
		s.checkLives()
	})
}

package e2e

import (
	"os"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestACopyOfALiveWorkersFolderIsRefused kills a worker, copies its folder and starts it again, so that it comes back to
// its place in the group. Kafka then still calls that member by the client id of the killed process, which the copy
// knows: only what the member says of itself tells that the copy is not its folder.
func TestACopyOfALiveWorkersFolderIsRefused(t *testing.T) {
	t.Parallel()
	onEachBroker(t, func(t *testing.T, c *cluster) {
		s := newScripted(t, c)
		s.app.setSession(wait.Patience / 3) // The worker on the copy waits that long, and once more if the machine stalls.
		w := s.app.startReady()
		c.send(t, s.input("a", 0))
		s.awaitProcessed(t, "a", 1)
		w.Kill()
		copied := *s.app
		copied.folder += "-copy"
		if err := os.CopyFS(copied.folder, os.DirFS(s.app.folder)); err != nil {
			t.Fatal(err)
		}
		w = s.app.startReady()

		second := copied.start()
		if code := second.exit(t); code != 1 || second.Find("this folder is a copy") == "" {
			t.Errorf("the worker on the copy ended with %d, want 1 and the reason", code)
		}
		c.send(t, s.input("a", 1))
		s.awaitProcessed(t, "a", 2)
		if n := w.metric("statefun_worker_losses_total"); n > 0 {
			t.Errorf("the first worker lost its partitions %v times", n)
		}
	})
}

package e2e

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestStopWhileAFunctionHangs stops a worker that waits for an answer which will not come: it leaves
// cleanly, and the next one takes up what was unfinished.
func TestStopWhileAFunctionHangs(t *testing.T) {
	t.Parallel()
	onEachBroker(t, func(t *testing.T, c *cluster) {
		s := newScripted(t, c)
		w := s.app.startReady()
		s.faults.set("hangs", hanging)
		for i := range 3 {
			c.send(t, s.input("hangs", i), s.input("healthy", i))
		}
		wait.Until(t, "a hanging call", func() bool { return s.faults.count("hangs") > 0 })
		s.awaitProcessed(t, "healthy", 3)
		w.stop()
		s.faults.set("hangs", nil)
		c.send(t, s.input("healthy", 3))
		w = s.app.startReady()
		s.awaitProcessed(t, "hangs", 3)
		s.awaitProcessed(t, "healthy", 4)
		w.stop()
		s.checkLives()
	})
}

// TestStopWhileTheBrokerStandsStill stops a worker whose commit cannot end: it leaves all the same. A second signal
// ends such a worker in the middle of its stop. Nothing is lost either way. The scenario stop of test/bench measures the time.
func TestStopWhileTheBrokerStandsStill(t *testing.T) {
	t.Parallel()
	c := ownBroker(t, kafka44, nil)
	s := newScripted(t, c)
	const ids = 50
	began := 0
	stalled := func() (w *worker, signalled time.Time) {
		w = s.app.startReady()
		for id := range ids {
			c.send(t, s.input(fmt.Sprintf("id-%d", id), began))
		}
		began++
		if err := c.real.Stall(); err != nil {
			t.Fatal(err)
		}
		signalled = time.Now()
		w.signal(syscall.SIGTERM)
		w.awaitLine(t, `"msg":"stopping`)
		return w, signalled
	}
	resume := func() {
		if err := c.real.Resume(); err != nil {
			t.Fatal(err)
		}
	}

	w, _ := stalled()
	// On a busy machine the program can give up waiting for its worker, which it says.
	if code := w.exit(t); code != 0 && w.Find("the worker did not stop within") == "" {
		t.Errorf("one signal ended the worker with %d, want 0", code)
	}
	resume()

	w, signalled := stalled()
	time.Sleep(200 * time.Millisecond) // two signals within a moment count as one
	w.signal(syscall.SIGINT)
	inTime := time.Since(signalled) < time.Second // which a stop without brokers takes at least
	wait.Until(t, "a further signal to end the worker", func() bool {
		w.signal(syscall.SIGINT)
		return w.Ended()
	})
	if code := w.Code(); code != exitInterrupted && inTime {
		t.Errorf("the second signal ended the worker with %d, want %d", code, exitInterrupted)
	}
	resume()

	w = s.app.startReady()
	for id := range ids {
		s.awaitProcessed(t, fmt.Sprintf("id-%d", id), began)
	}
	w.stop()
	s.checkLives()
}

// exitInterrupted is what a shell says of a program that an interrupt ended.
const exitInterrupted = 128 + int(syscall.SIGINT)

// TestStall stops a worker with SIGSTOP for longer than any session, and lets it go on: what it had begun must not be
// seen twice, and it must find its way back.
func TestStall(t *testing.T) {
	t.Parallel()
	c := needBroker(t, kafka41)
	s := newScripted(t, c)
	w := s.app.startReady()
	const ids = 30
	round := func(n int) {
		for id := range ids {
			c.send(t, s.input(fmt.Sprintf("id-%d", id), n))
		}
	}
	round(0)
	w.signal(syscall.SIGSTOP)
	round(1)
	time.Sleep(stallLength)
	w.signal(syscall.SIGCONT)
	round(2)
	for id := range ids {
		s.awaitProcessed(t, fmt.Sprintf("id-%d", id), 3)
	}
	w.awaitReady()
	w.stop()
	s.checkLives()
}

// stallLength is longer than the session time-out of the worker.
const stallLength = 15 * time.Second

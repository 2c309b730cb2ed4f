package transfer_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// rescaleThroughCrashes is cut short at every point in turn, by an error that ends it or by its context, and run again. A run
// reaches at least one point more than the one before, so it comes to an end.
func (f *flock) rescaleThroughCrashes(n int32) *rescale.Report {
	f.t.Helper()
	crash := errors.New("crash")
	for point := 0; ; point++ {
		c := f.config(n)
		ctx, cancel := context.WithCancel(context.Background())
		passed, at := 0, ""
		c.At = func(name string) error {
			passed++
			if passed <= point {
				return nil
			}
			at = name
			if point%2 == 0 {
				return crash
			}
			cancel()
			return nil
		}
		report, err := rescale.Run(ctx, c)
		cancel()
		if err == nil {
			f.t.Logf("to %d partitions: %d points of interruption", n, point)
			return report
		}
		if !errors.Is(err, crash) && !errors.Is(err, context.Canceled) {
			f.t.Fatalf("at point %d, %s: %v", point, at, err)
		}
		if at == "write/1" || at == "done" {
			_, said := clitest.Run(f.t, clitest.ExitFailure, []string{"topics", "--module", clitest.WriteModule(f.t, fmt.Sprintf(rescaledModule, n), f.addr)})
			clitest.Has(f.t, said, "topic app-rescale-journal: rescale is incomplete", "module.yaml --abort")
		}
	}
}

func TestARescaledApplicationDoesEverythingOnceAndInOrder(t *testing.T) {
	virtual.Test(t, testARescaledApplicationDoesEverythingOnceAndInOrder)
}

func testARescaledApplicationDoesEverythingOnceAndInOrder(t *testing.T) {
	f := newFlock(t)
	f.blocked.Store(true)
	ids := make([]string, 40)
	for i := range ids {
		ids[i] = fmt.Sprintf("id-%d", i)
	}
	round := func(name string) {
		for i, id := range ids {
			f.send(id, fmt.Sprintf("send x%d", i%7))
			f.send(id, "timer "+name)
			if i%4 == 0 {
				f.send(id, "later")
			}
			f.send(id, fmt.Sprintf("send x%d", i%7))
			f.send("stuck-"+id, "note")
		}
	}
	unread := func(mailbox string, n int32) {
		for i, id := range ids {
			f.mail(mailbox, n, id, fmt.Sprintf("send x%d", i%7))
			f.mail(mailbox, n, id, "note")
			f.send(id, "note") // behind the messages that crossed
			f.send(id, fmt.Sprintf("send x%d", i%7))
		}
	}
	free := func(address string) bool { return strings.HasPrefix(address, "f/id-") }

	stop := f.start(4)
	f.together(func() { round("a") })
	f.await(free)
	stop()
	f.together(func() { unread("app-mailbox", 4) })
	report := f.rescaleThroughCrashes(7)
	if report.State != rescale.StateComplete {
		t.Fatalf("%+v", report)
	}
	verified, err := rescale.Verify(context.Background(), f.config(7))
	if err != nil || verified.State != rescale.StateVerified || verified.Unread != int64(2*len(ids)) {
		t.Fatalf("%+v, %v", verified, err)
	}

	stop = f.start(7)
	f.together(func() { round("b") })
	f.sendAll(ids[:20], "cancel a")
	f.await(free)
	stop()
	f.checkRescaleIsLogged()
	f.together(func() { unread("app-mailbox-g2", 7) })
	if _, err := rescale.DeleteOld(context.Background(), f.config(7)); err != nil {
		t.Fatal(err)
	}
	f.rescaleThroughCrashes(2)

	f.blocked.Store(false)
	stop = f.start(2)
	f.sendAll(ids[10:], "cancel b")
	f.await(func(string) bool { return true })
	stop()
	f.check()
	f.checkTimers(ids)
}

// checkRescaleIsLogged expects one line of the first start after a rescale: that the state folder is an old one is no surprise.
func (f *flock) checkRescaleIsLogged() {
	f.t.Helper()
	if os.Getenv("RESCALE_TEST_LOG") != "" {
		return
	}
	logged := f.logged.String()
	if n := strings.Count(logged, "the application was rescaled: the state folder is filled from the new changelog"); n != 1 ||
		strings.Contains(logged, "dropped and restored") {
		f.t.Errorf("the first start after a rescale said %d times that it was one:\n%s", n, logged)
	}
}

// checkTimers holds the timers that are left against those that were never cancelled.
func (f *flock) checkTimers(ids []string) {
	f.t.Helper()
	left := map[string]*kgo.Record{}
	for _, r := range committed(f.t, f.addr, "app-changelog-g3") {
		left[fmt.Sprint(r.Partition, string(r.Key))] = r
	}
	got, tokens := map[string]int{}, 0
	for _, r := range left {
		if r.Value == nil || r.Key[0] != state.KindTimer {
			if r.Value != nil && r.Key[0] == state.KindToken {
				tokens++
			}
			continue
		}
		timer, err := state.ParseTimer(r.Value)
		if err != nil {
			f.t.Fatal(err)
		}
		got[timer.Sender+" "+timer.Token]++
	}
	want := 0
	for i, id := range ids {
		for token, live := range map[string]bool{"token-a": i >= 20, "token-b": i < 10} {
			if live {
				want++
			}
			if n := got[id+" "+token]; (n == 1) != live {
				f.t.Errorf("%d timers of %s with %s are left", n, id, token)
			}
		}
	}
	if tokens != want {
		f.t.Errorf("%d tokens are left, want %d", tokens, want)
	}
}

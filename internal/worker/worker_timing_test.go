package worker

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

// The tests of this file hold the worker to its promises about time, by their causes. On the virtual clock work takes no time, so what is late
// here is late by design. The benchmark measures the same promises on a real machine.

// leeway is the time of a few requests to the broker and of a commit.
const leeway = 50 * time.Millisecond

// calledAt notes when each message came to the function.
type calledAt struct{ sync.Map }

func (c *calledAt) await(l *lab, message string) time.Time {
	l.t.Helper()
	var at any
	l.until(message+" is called", func() (is bool) {
		at, is = c.Load(message)
		return is
	})
	return at.(time.Time)
}

func TestADelayedMessageComesOnTimeUnlessItIsCancelled(t *testing.T) {
	virtual.Test(t, testADelayedMessageComesOnTimeUnlessItIsCancelled)
}

func testADelayedMessageComesOnTimeUnlessItIsCancelled(t *testing.T) {
	const delay = 3 * time.Second
	var called calledAt
	l := newLab(t, setting{partitions: 1}, func(_ context.Context, call *callOf, r *reply) error {
		for _, a := range call.arguments {
			called.LoadOrStore(string(a), time.Now())
			switch string(a) {
			case "plan":
				r.delay(call.target, "cancelled", int(delay.Milliseconds()), "token")
				r.delay(call.target, "due", int(delay.Milliseconds()), "")
			case "cancel":
				r.cancel("token")
			}
		}
		return nil
	})
	l.up()
	l.put("in", 0, "K", "plan")
	due := called.await(l, "plan").Add(delay)
	time.Sleep(time.Until(due) - leeway)
	l.put("in", 0, "K", "cancel")
	if late := called.await(l, "due").Sub(due); late <= -time.Millisecond || late > leeway { // a timer's row has whole milliseconds
		t.Errorf("the delayed message came %v after it was due", late)
	}
	time.Sleep(delay)
	if _, came := called.Load("cancelled"); came {
		t.Errorf("a delayed message came that was cancelled %v before it was due", leeway)
	}
}

func TestAStateLastsUntilItExpiresAndNoLonger(t *testing.T) {
	virtual.Test(t, testAStateLastsUntilItExpiresAndNoLonger)
}

func testAStateLastsUntilItExpiresAndNoLonger(t *testing.T) {
	const lasts = 3 * time.Second
	var called calledAt
	l := newLab(t, setting{partitions: 1}, nil)
	l.change = func(c *Config) {
		c.Functions = wire.InProcess(func(_ context.Context, _ protocol.TypeName, request []byte) ([]byte, error) {
			call, err := parseCall(request)
			if err != nil || !call.knows("brief") {
				return missingFor("brief", lasts), err
			}
			var r reply
			if string(call.arguments[0]) == "write" {
				r.set("brief", "there")
				called.Store("write", time.Now())
			} else {
				r.egress("test/out", "out", "K", fmt.Sprintf("%s:%s", call.arguments[0], call.states["brief"]))
			}
			return r.bytes(), nil
		})
	}
	l.up()
	l.put("in", 0, "K", "write")
	expires := called.await(l, "write").Add(lasts)
	time.Sleep(time.Until(expires) - leeway)
	l.put("in", 0, "K", "before")
	time.Sleep(time.Until(expires) + time.Millisecond)
	l.put("in", 0, "K", "after")
	l.expect("K", "before:there", "after:")
}

// A restart is quick because it replays only what its disk lacks, however many addresses there are. Without the disk it replays them all.
func TestARestartReplaysOnlyWhatItsDiskLacks(t *testing.T) {
	virtual.Test(t, testARestartReplaysOnlyWhatItsDiskLacks)
}

func testARestartReplaysOnlyWhatItsDiskLacks(t *testing.T) {
	const addresses, fewRows = 2000, 10
	l := newLab(t, setting{partitions: 1}, echo)
	l.up()
	l.putMany("in", 0, addresses, func(i int) (string, string) { return fmt.Sprint("k", i), "r0" })
	l.reaches(addresses, "the outputs are", func() int { return len(l.outputs()) })
	if err := l.stop(); err != nil {
		t.Fatal(err)
	}
	restart := func(after string, least, most float64) {
		t.Helper()
		began := time.Now()
		l.up()
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("after %s the worker waited %v until it served", after, took)
		}
		if rows := l.metric("statefun_worker_restored_rows_total"); rows < least || rows > most {
			t.Errorf("after %s the worker replayed %v rows, want %v to %v", after, rows, least, most)
		}
	}
	restart("a stop", 0, fewRows)
	l.put("in", 0, "k0", "r1")
	l.expect("k0", "1:r0", "2:r1")
	l.kill()
	restart("a kill", 0, fewRows)
	l.killAndWipe()
	restart("the loss of its disk", addresses, 2*addresses)
}

func TestASlowReplayLogsItsProgress(t *testing.T) { virtual.Test(t, testASlowReplayLogsItsProgress) }

func testASlowReplayLogsItsProgress(t *testing.T) {
	l := newLab(t, setting{partitions: 1}, echo)
	l.up()
	l.put("in", 0, "K", "r0")
	l.expect("K", "1:r0")
	l.killAndWipe()
	l.cluster.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.SleepControl(func() { time.Sleep(600 * time.Millisecond) })
		return nil, nil, false
	})
	l.start()
	l.says("msg=restoring", "rows_per_second=", "remaining=") // the slow fetch may be the last one, so any number of partitions may be left
}

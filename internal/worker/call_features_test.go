package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const requiresForget = "---\nkind: statefun-kafka.v1/requires\nspec: {features: [forget]}\n"

func (r *reply) forgetAddress() { r.result = message(r.result, 3, []byte("\x50\x01\xa0\x06\x01")) }

func (r *reply) tombstone(egress, key string) {
	argument := protocol.TombstoneArgument(&protocol.KafkaProducerRecord{Topic: "out", Key: key})
	r.result = message(r.result, 4, message(message(message(nil, 1, []byte("test")), 2, []byte(egress)), 3, argument))
}

// erasable stores each message but "erase", and sets a timer without a token.
func erasable(ctx context.Context, call *callOf, r *reply) error {
	if string(call.arguments[len(call.arguments)-1]) != "erase" {
		r.delay(call.target, "remind", int(time.Minute.Milliseconds()), "")
		return echo(ctx, call, r)
	}
	time.Sleep(time.Second) // A timer that did not wait would be in the queue by then.
	r.forgetAddress()
	r.tombstone("out", call.target.ID)
	return nil
}

func TestForgottenAddressesLeaveNoRowAlthoughTheirTimersBecameDueInAnOutage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const n = 20
		l := newLab(t, setting{module: moduleText + requiresForget}, erasable)
		write := func(value string) {
			l.putMany("in", 0, n, func(i int) (string, string) { return fmt.Sprint(i), value })
		}
		l.up()
		write("visit")
		l.until("all have visited", func() bool { return len(l.read("out")) == n })
		l.killAndWipe()
		write("erase")
		time.Sleep(time.Minute)
		l.start()
		l.until("all are erased", func() bool { return len(l.read("out")) >= 2*n })
		time.Sleep(5 * time.Second)
		tombstones, records := 0, l.read("out")
		for _, r := range records {
			if r.Value == nil {
				tombstones++
			}
		}
		if tombstones != n || len(records) != 2*n {
			t.Errorf("%d of %d records are tombstones", tombstones, len(records))
		}
		for row := range l.rows() {
			if kind := row.key[0]; kind == state.KindValue || kind == state.KindTimer || kind == state.KindPending {
				t.Fatalf("the changelog still has %q", row.key)
			}
		}
	})
}

func TestATombstoneForAnotherClusterIsRefusedByName(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := newAway(t)
		l := twoClusters(t, a, awayModule(a.address(), "", ""), "", func(_ context.Context, call *callOf, r *reply) error {
			r.tombstone("far", call.target.ID)
			return nil
		})
		l.up()
		l.put("in", 0, "ada", "erase")
		l.says("egress test/far", "is a tombstone, which cannot be written to another cluster")
	})
}

func TestAnOperatorForgetsTimersThatHaveFiredAndWait(t *testing.T) {
	for i := range 4 {
		order, paused := []string{"", byTime}[i%2], i < 2
		virtual.Subtest(t, fmt.Sprintf("by time %t, paused %t", order != "", paused), func(t *testing.T) {
			l := newLab(t, setting{module: replaced("  id: app\n", "  id: app\n"+order)}, erasable)
			l.up()
			l.putFor("ada", "visit")
			l.expect("ada", "1:visit")
			l.become(func(context.Context, *callOf, *reply) error { return errors.New("down") })
			if paused {
				l.operator("ada", control.Change{Action: control.ActionPause})
			}
			time.Sleep(65 * time.Second)
			done := l.operator("ada", control.Change{Action: control.ActionForget, Abandon: true}).Done
			want := "also 1 waiting message"
			if paused && order == byTime { // the timer keeps its row until the address can be called
				want = "1 delayed message"
			}
			if !strings.Contains(done, want) || strings.Contains(done, "keeps") || l.address("ada").Failure != nil {
				t.Errorf("%s; the address is %+v", done, l.address("ada"))
			}
			l.become(echo)
			if paused {
				l.operator("ada", control.Change{Action: control.ActionResume})
			}
			l.putFor("ada", "anew")
			l.expect("ada", "1:visit", "1:anew")
		})
	}
}

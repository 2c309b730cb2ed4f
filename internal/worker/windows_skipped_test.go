package worker

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// newSkippedWindow counts a record of the id ada, whose result fails until its timer has been skipped.
func newSkippedWindow(t *testing.T, onFailure string) *lab {
	var mended atomic.Bool
	handler, err := statefun.NewHandler(statefun.Windows[int, int]{
		Message: statefun.JSON[int]("test/command"),
		Size:    time.Second, Grace: time.Second, Keep: 10 * time.Second,
		Time: func(int) time.Time { return time.Unix(0, 0) },
		Add:  func(sum *int, n int) error { *sum += n; return nil },
		Result: func(ctx *statefun.Context, w statefun.Window[int]) error {
			if !mended.Load() {
				return errors.New("a bug")
			}
			ctx.Egress("test/out", statefun.KafkaRecord{Topic: "out", Key: "ada", Value: fmt.Append(nil, w.Value)})
			return nil
		},
	}.Function("test/f"))
	if err != nil {
		t.Fatal(err)
	}
	server := memnet.NewServer(handler)
	t.Cleanup(server.Close)
	text := replaced("http://localhost:1/", server.URL+"\n  maxAttempts: 1\n  onFailure: "+onFailure)
	l := newLab(t, setting{module: text, change: func(c *Config) { c.Functions = nil }}, nil)
	l.up()
	l.put("in", 0, "ada", "1")
	l.says("call failed for good")
	mended.Store(true)
	time.Sleep(20 * time.Second) // longer than Keep
	return l
}

func TestAWindowIsToldOfItsSkippedTimer(t *testing.T) {
	virtual.Subtest(t, "a replay gives the result", func(t *testing.T) {
		l := newSkippedWindow(t, "dead-letter")
		if _, err := l.worker.Control().ReplayLetter(t.Context(), l.letter().LetterPosition, control.Change{}); err != nil {
			t.Fatal(err)
		}
		l.expect("ada", "1")
	})
	virtual.Subtest(t, "a late record sets a new timer", func(t *testing.T) {
		l := newSkippedWindow(t, "dead-letter")
		l.put("in", 0, "ada", "10")
		l.expect("ada", "11")
	})
	virtual.Subtest(t, "it expires after a drop", func(t *testing.T) {
		l := newSkippedWindow(t, "dead-letter")
		if _, err := l.worker.Control().DropLetter(t.Context(), l.letter().LetterPosition, control.Change{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		l.put("in", 0, "ada", "10")
		l.expect("ada", "10")
	})
	virtual.Subtest(t, "it expires without a dead letter", func(t *testing.T) {
		l := newSkippedWindow(t, "skip")
		l.put("in", 0, "ada", "10")
		l.expect("ada", "10")
	})
}

package main

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
)

// logOf lets each entry be written at the time of its invocation.
func logOf(entries []history.Entry) (log history.Log) {
	for _, e := range entries {
		log.Add(e, time.UnixMilli(e.At))
	}
	return log
}

// A timer is set at 100 s for 112 s, and delivered. Its cancellation was invoked at 101 s, in a call
// that ended before or after the timer was due.
func TestACancellationIsJudgedByTheTimeOfItsRecord(t *testing.T) {
	inputs := []history.Input{
		{ID: "set", Address: "a/1"},
		{ID: "cancel", Address: "b/1"},
		{ID: "timer", Address: "c/1", Parent: "set", Delay: 12 * time.Second, Canceller: "cancel"},
	}
	sent := []history.Entry{
		{Address: "a/1", Input: "set", Seq: 1, Chain: history.Link(0, "set"), At: 100_000},
		{Address: "b/1", Input: "cancel", Seq: 1, Chain: history.Link(0, "cancel"), At: 101_000},
		{Address: "c/1", Input: "timer", Seq: 1, Chain: history.Link(0, "timer"), At: 112_100, Sender: "a/1", SenderSeq: 1, Delayed: true},
	}
	for written, violations := range map[int64]int{111_900: 1, 112_050: 0} {
		seen := entries{got: map[delivery]history.Entry{}}
		for i, at := range []int64{100_010, written, 112_110} {
			value, _ := json.Marshal(sent[i])
			seen.add([]*kgo.Record{{Value: value, Timestamp: time.UnixMilli(at)}})
		}
		log, err := seen.all()
		if report := history.Check(inputs, log); err != nil || len(report.Violations) != violations || report.Undecided != 1-violations {
			t.Errorf("with the cancellation written at %d: %+v, %v; want %d violations", written, report, err, violations)
		}
		if got := log.Entries(); !slices.Equal(got, sent) { // as the checks of sinks, services and web clients compare them
			t.Errorf("the entries are %+v, and the functions have sent %+v", got, sent)
		}
	}
}

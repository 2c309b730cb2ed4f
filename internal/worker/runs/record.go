// Package runs keeps the history of the runs of workflows: a log line, a metric and a record in the topic APP-runs for each run that ends.
//
// An end goes through these stages:
//
//	found       the answer has written the state ended; Prepare makes sure of the topic      the call's goroutine
//	added       Add returns the record, for the transaction that has the answer's effects    loop
//	committed   Committed logs and counts the end                                            loop
//
// The application never depends on the topic. While the topic takes no records, ends are left out of it, and are not held back as dead letters are:
// an application that may never have the topic would pile them up. The worker remembers that gap, and writes it to the topic when it can.
package runs

import (
	"encoding/json"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// formatHeader has the version of a record's format. It also tells the workers' records from those of a user who has a topic of the same name.
const formatHeader, format = "statefun.workflow/runs", "1"

// entry is the value of a record. It has either a run or a gap.
type entry struct {
	Run *workflow.Row   `json:"run,omitempty"`
	Gap *control.RunGap `json:"gap,omitempty"`
	// Since is from when on the topic has all ends and gaps of the worker that wrote the record.
	Since time.Time `json:"since"`
	// Quiet says that the application had no trace of an earlier end when the topic was empty. Only that of the first record counts.
	Quiet bool `json:"quiet,omitempty"`
}

func (e entry) record(topic, key string, now time.Time) *kgo.Record {
	value, _ := json.Marshal(e) // only a time beyond the year 9999 could fail, and rows have none
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: value, Timestamp: now, Headers: []kgo.RecordHeader{{Key: formatHeader, Value: []byte(format)}}}
}

// IsRecord reports whether a worker has made a record for the history.
func IsRecord(r *kgo.Record) bool { return len(r.Headers) > 0 && r.Headers[0].Key == formatHeader }

// parse returns an empty entry for a record of somebody else, and a gap for a worker's record that cannot be read.
func parse(r *kgo.Record) (e entry) {
	if IsRecord(r) && (string(r.Headers[0].Value) != format || json.Unmarshal(r.Value, &e) != nil) {
		return entry{Since: r.Timestamp, Gap: &control.RunGap{From: r.Timestamp, To: r.Timestamp, Why: "a record cannot be read: ask a newer worker"}}
	}
	if e.Run != nil && e.Run.FailedUnexpectedly() { // The records that 0.5.0 stored lack this.
		e.Run.Unexpected = true
	}
	return e
}

package offline

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

// The journal is the topic topics.RescaleJournal. Workers refuse to start while it exists, so it lasts from the
// beginning to the end of whatever must not be found half done. Its last entry tells the next run where this one stood.

// Work is what a journal is of.
type Work string

// What keeps workers from starting. The first releases stored no Work: parseEntry tells it by the other fields.
const (
	Rescale Work = "rescale"
	Restore Work = "restore"
	Recover Work = "recover"
	Import  Work = "import" // of a savepoint
)

// Entry is a record of the journal.
type Entry struct {
	Work Work `json:"work,omitempty"` // empty: the journal has no entry, nothing was written yet

	// Of a rescale, and of a restore: that has no old topics, and its generations are the same one, so that a rescale --abort
	// deletes what it has written.
	FromGeneration int   `json:"fromGeneration"`
	ToGeneration   int   `json:"toGeneration"`
	FromPartitions int32 `json:"fromPartitions"`
	ToPartitions   int32 `json:"toPartitions"`
	Switched       bool  `json:"switched"` // the new topics count

	// Backup is when the backup was taken that a restore writes.
	Backup *time.Time `json:"backup,omitempty"`
	// Savepoint is the name of the one that is imported.
	Savepoint string `json:"savepoint,omitempty"`
}

// Record is the entry as a record of an application's journal.
func (e Entry) Record(applicationID string) (*kgo.Record, error) {
	value, err := json.Marshal(struct {
		Entry
		Time time.Time `json:"time"` // for people who read the topic
	}{e, time.Now().UTC()})
	if err != nil {
		return nil, fmt.Errorf("write an entry of the journal: %w", err)
	}
	return &kgo.Record{Topic: topics.RescaleJournal(applicationID), Key: []byte("rescale"), Value: value}, nil
}

// parseEntry reads an entry of any release. It ignores the key "time", under which 0.9.0 and earlier
// stored a sentence for an import.
func parseEntry(value []byte) (Entry, error) {
	var e struct {
		Entry
		Restore bool `json:"restore"` // marks a restore in an entry without Work
	}
	if err := json.Unmarshal(value, &e); err != nil {
		return Entry{}, err
	}
	switch {
	case e.Work != "":
	case e.Savepoint != "":
		e.Work = Import
	case e.Restore:
		e.Work = Restore
	default:
		e.Work = Rescale
	}
	return e.Entry, nil
}

// JournalSettings are those of the journal's topic: it keeps its entries.
func JournalSettings() map[string]string {
	return map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
}

// LastEntry is the last committed entry of the journal.
func (a *Application) LastEntry(ctx context.Context) (last Entry, err error) {
	name := topics.RescaleJournal(a.id)
	spans, err := a.Spans(ctx, name, 1, nil)
	if err != nil {
		return last, err
	}
	err = a.Records(ctx, name, spans, func(_ int32, records []*kgo.Record) (err error) {
		for _, r := range records {
			last, err = parseEntry(r.Value)
			if err != nil {
				return fmt.Errorf("read the journal %s offset %d: %w: something else produces to that topic", name, r.Offset, err)
			}
		}
		return nil
	})
	return last, err
}

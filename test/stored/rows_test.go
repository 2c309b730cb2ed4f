package stored

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func (a *application) readChangelog() *reader.Reader {
	return reader.Start(a.t, reader.Options{Brokers: a.broker.Addr(), Topics: []string{a.id + "-changelog"}})
}

// awaitRow waits until the changelog has a row of a kind that is not deleted, and that has a text in
// its key or value.
func (a *application) awaitRow(log *reader.Reader, kind task.RowKind, text string) {
	a.t.Helper()
	log.Until(a.t, "a row of the kind "+string(kind)+" "+text, func(records []*kgo.Record) bool {
		live := map[string]state.Row{}
		for _, r := range records {
			row, err := changelog.Decode(r)
			must(a.t, err)
			live[string(row.Key)] = row
		}
		for _, row := range live {
			if row.Value != nil && task.KindOf(row) == kind && (bytes.Contains(row.Key, []byte(text)) || bytes.Contains(row.Value, []byte(text))) {
				return true
			}
		}
		return false
	})
}

// checkRows makes sure that the stories have left in the changelog what they are meant to prove.
func (a *application) checkRows() {
	log := a.readChangelog()
	for _, s := range storiesOf(a.release) {
		for kind, text := range s.rows {
			a.awaitRow(log, kind, text)
		}
	}
}

// changelogSize counts the records of the changelog, with the markers of transactions.
func (a *application) changelogSize() (size float64) {
	ends, err := a.admin.ListEndOffsets(wait.Context(a.t), a.id+"-changelog")
	must(a.t, err)
	ends.Each(func(end kadm.ListedOffset) { size += float64(end.Offset) })
	return size
}

package rescale

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/backup"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// If a recreated topic got the rows that have no id, its first records would be skipped, and a
// database would take its other records for ones that it has written.
func TestRowsFromBeforeTopicIDsDoNotFitARecreatedTopic(t *testing.T) {
	settings, err := kafka.NewSettings([]string{"unused.invalid:9092"}, nil) // The load asks no broker.
	if err != nil {
		t.Fatal(err)
	}
	gained, recreated := [16]byte{1, 2, 3}, [16]byte{4, 5, 6}
	for now, kept := range map[[16]byte]bool{gained: true, recreated: false} {
		var file bytes.Buffer
		w, err := backup.NewWriter(&file, backup.Header{Application: "app", Partitions: 1})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(
			w.Row(0, state.Row{Key: state.IngressKey("in"), Value: state.AppendIngress(nil, state.Ingress{})}),
			w.Row(0, state.Row{Key: state.ProgressKey("in", 0), Value: state.AppendProgress(nil, state.Progress{TopicID: gained, Position: 7})}),
			w.Row(0, state.Row{Key: state.ProgressKey("in", 1), Value: state.AppendProgress(nil, state.Progress{Position: 100})}),
			w.End(),
		); err != nil {
			t.Fatal(err)
		}
		reader, err := backup.NewReader(&file)
		if err != nil {
			t.Fatal(err)
		}
		application, err := offline.Open(offline.Config{ID: "app", Reading: settings, WorkDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(application.Close)
		r := restoration{header: reader.Header, sameCluster: true, job: &job{
			Config:      Config{ApplicationID: "app", Module: &module.Module{}},
			Application: application,
			existing:    map[string]topics.Existing{"in": {ID: now}},
		}}
		if err := r.load(t.Context(), reader); err != nil {
			t.Fatal(err)
		}
		for _, key := range [][]byte{state.IngressKey("in"), state.ProgressKey("in", 0), state.ProgressKey("in", 1)} {
			if row, err := r.source.store.Get(0, key); err != nil || (row != nil) != kept {
				t.Errorf("with the topic id %x the row %q is %x (%v), want it kept: %t", now, key, row, err, kept)
			}
		}
		if (len(r.report.Continued) > 0) != kept || (len(r.report.Begun) > 0) == kept {
			t.Errorf("with the topic id %x the report continues %v and begins %v", now, r.report.Continued, r.report.Begun)
		}
	}
}

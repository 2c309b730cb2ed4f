package discovery

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// stoppingLoop is a loop on which no discovery begins.
type stoppingLoop struct{ Loop }

func (stoppingLoop) Step() Step       { return Step{Stopping: true} }
func (stoppingLoop) UpdateReadiness() {}

// A cluster that lists its topics may still refuse the requests of a discovery.
func TestAnIngressWaitsUntilItsClusterAnswersAndItsSourcesCanStart(t *testing.T) {
	in := NewDedicated(&sources.Separate{Ingress: &module.Ingress{ID: protocol.TypeName{Namespace: "test", Name: "away"}, OtherCluster: []string{"other:9092"}}})
	ds := New(Config{
		Dedicated: []*Dedicated{in}, Sizes: recordsize.New(recordsize.Config{RecordBytes: 1 << 20}), Log: slog.New(slog.DiscardHandler), Loop: stoppingLoop{},
		Waiting: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "waits"}, []string{"ingress"}),
	})
	waitsFor := func(why string, away bool) {
		t.Helper()
		if got := ds.NotReady(); !strings.HasSuffix(got, why) || (got == "") != (why == "") || in.Away() != away {
			t.Errorf("the reason is %q and away is %v, want %q and %v", got, in.Away(), why, away)
		}
	}
	waitsFor("not reached yet", true)
	ds.looked(in, nil)
	waitsFor("", false)
	ds.stalled(in, errors.New("denied"))
	ds.looked(in, nil)
	waitsFor("denied", false)
	ds.looked(in, errors.New("unreachable"))
	waitsFor("unreachable", true)
	ds.stalled(in, nil)
	ds.looked(in, nil)
	waitsFor("", false)
}

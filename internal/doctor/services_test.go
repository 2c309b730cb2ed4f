package doctor

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/services"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A worker runs on a cluster that keeps no topic for ever, so doctor must not call it broken.
func TestRetentionThatTheClusterCapsIsAWarningAsForAWorker(t *testing.T) {
	virtual.Test(t, testRetentionThatTheClusterCapsIsAWarningAsForAWorker)
}

func testRetentionThatTheClusterCapsIsAWarningAsForAWorker(t *testing.T) {
	c, err := services.Start(services.Capped, kfake.ListenFn(memnet.Listen))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := c.CreateTopic("orders", 4, nil); err != nil {
		t.Fatal(err)
	}
	m := loadModule(t, c.ListenAddrs()[0], "")
	p, err := topics.New(t.Context(), client(t, c), m, topics.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Create(t.Context(), client(t, c)); err != nil {
		t.Fatalf("a worker refuses the cluster: %v", err)
	}
	got := lines(gather(t, m), "topics.settings")
	if strings.Contains(got, "broken") || !strings.Contains(got, "warning app-mailbox: retention.ms is 2592000000") {
		t.Errorf("doctor says:\n%s", got)
	}
}

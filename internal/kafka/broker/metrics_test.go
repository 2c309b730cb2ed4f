package broker_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestClientsAreAskedForNoMetrics(t *testing.T) {
	virtual.Test(t, testClientsAreAskedForNoMetrics)
}

func testClientsAreAskedForNoMetrics(t *testing.T) {
	cl := connect(t, start(t, broker.Config{}).Addr())
	request := kmsg.NewPtrGetTelemetrySubscriptionsRequest()
	for range 2 {
		answer, err := request.RequestWith(wait.Context(t), cl)
		if err != nil {
			t.Fatal(err)
		}
		if answer.ErrorCode != 0 || len(answer.RequestedMetrics) > 0 {
			t.Fatalf("error %d, and asked for the metrics %q", answer.ErrorCode, answer.RequestedMetrics)
		}
		known := request.ClientInstanceID
		if answer.ClientInstanceID == [16]byte{} || known != [16]byte{} && answer.ClientInstanceID != known {
			t.Fatalf("the client %x is called %x", known, answer.ClientInstanceID)
		}
		request.ClientInstanceID = answer.ClientInstanceID
	}
}

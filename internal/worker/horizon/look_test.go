package horizon

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAStepOfALookIsBoundedWithAnyTransactionTimeout(t *testing.T) {
	client, err := virtual.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for timeout, want := range map[time.Duration]time.Duration{time.Second: 5 * time.Second, 10 * time.Second: 10 * time.Second, time.Hour: 15 * time.Second} {
		if got := (Clusters{Timeout: timeout}).stepTime(cluster.New(client)); got != want {
			t.Errorf("with transactions of %v, a step may take %v, want %v", timeout, got, want)
		}
	}
}

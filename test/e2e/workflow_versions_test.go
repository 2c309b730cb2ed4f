package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

func TestARunWaitsForNewerCodeAndRefundsWhatItHasCharged(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ worker, oldSDK, status string }{
		"current":         {"", currentSDK, "the run waits for newer code: it has reached version=2"},
		"released worker": {process.FifthRelease, currentSDK, "the run waits for newer code"},
		"released server": {"", releasedSDK(t), "upgrade the package statefun-kafka"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newKiosk(t)
			s.file = "testdata/fees.py"
			if c.worker != "" {
				s.program = needRelease(t, c.worker)
			}
			send := func(topic, id string) {
				s.cluster.send(t, &kgo.Record{Topic: s.topic(topic), Key: []byte(id), Value: []byte("{}")})
			}
			s.deploy(currentSDK, "RELEASE=2")
			s.generate("RELEASE=2")
			w := s.startReady()
			send("items", "new")
			s.awaitReceipts(1)
			s.deploy(c.oldSDK, "RELEASE=1")
			send("items", "old")
			s.awaitReceipts(2)
			send("payments", "new")
			s.awaitStatus(w, 1, c.status)
			s.deploy(currentSDK, "RELEASE=2")
			send("payments", "old")
			s.awaitReceipts(4)
			for key, want := range map[string]string{"old charged": "1000", "old refunded": "1000", "new charged": "2400", "new refunded": "2400"} {
				if got := s.receipts.Of(s.topic("receipts"), key); len(got) != 1 || string(got[0].Value) != want {
					t.Errorf("%s: %d receipts, the first of %s, want one of %s", key, len(got), got[0].Value, want)
				}
			}
		})
	}
}

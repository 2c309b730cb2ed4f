package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestARunWaitsForNewerCodeAndRefundsWhatItHasCharged(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"current", "upgrade", "rollback"} {
		t.Run(name, func(t *testing.T) {
			s, firstSDK, laterSDK := newKiosk(t), currentSDK, currentSDK
			s.file = "testdata/fees.py"
			switch name {
			case "upgrade":
				firstSDK = previousSDK(t)
			case "rollback":
				s.program, laterSDK = previousProgram(t), previousSDK(t)
			}
			send := func(topic, id string) {
				s.cluster.send(t, &kgo.Record{Topic: s.topic(topic), Key: []byte(id), Value: []byte("{}")})
			}
			s.deploy(firstSDK, "RELEASE=2")
			s.generate("RELEASE=2")
			w := s.startReady()
			send("items", "new")
			s.awaitReceipts(1)
			s.deploy(laterSDK, "RELEASE=1")
			send("items", "old")
			s.awaitReceipts(2)
			send("payments", "new")
			s.awaitStatus(w, 1, "the run waits for newer code: it has reached version=2")
			s.deploy(laterSDK, "RELEASE=2")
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

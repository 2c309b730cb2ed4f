package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

func TestARunWaitsForNewerCodeAndRefundsWhatItHasCharged(t *testing.T) {
	t.Parallel()
	const reached = "the run waits for newer code: it has reached version=2"
	// The first package begins a run in journal format 3, the old one has the old code, and the final one ends the run.
	type versions struct{ worker, firstSDK, oldSDK, finalSDK, status string }
	cases := map[string]versions{
		"current":         {"", currentSDK, currentSDK, currentSDK, reached},
		"released worker": {process.FifthRelease, currentSDK, currentSDK, currentSDK, "the run waits for newer code"},
		"released server": {"", currentSDK, releasedSDK(t), currentSDK, "upgrade the package statefun-kafka"},
	}
	for _, commit := range process.ReleasesSince(process.SixthRelease) {
		sdk := sdkOf(t, commit)
		cases["upgrade from "+commit] = versions{"", sdk, currentSDK, currentSDK, reached}
		cases["rollback to "+commit] = versions{commit, currentSDK, sdk, sdk, reached}
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			s := newKiosk(t)
			s.file = "testdata/fees.py"
			if c.worker != "" {
				s.program = needRelease(t, c.worker)
			}
			send := func(topic, id string) {
				s.cluster.send(t, &kgo.Record{Topic: s.topic(topic), Key: []byte(id), Value: []byte("{}")})
			}
			s.deploy(c.firstSDK, "RELEASE=2")
			s.generate("RELEASE=2")
			w := s.startReady()
			send("items", "new")
			s.awaitReceipts(1)
			s.deploy(c.oldSDK, "RELEASE=1")
			send("items", "old")
			s.awaitReceipts(2)
			send("payments", "new")
			s.awaitStatus(w, 1, c.status)
			s.deploy(c.finalSDK, "RELEASE=2")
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

package outbox

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestBrokersThatDoNotKnowTheMailboxYetAreAskedAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newStrict(t)
		k := s.target
		k.CompareWith(OwnCluster{ID: "kfake", Mailbox: "mailbox", MailboxID: [16]byte{1}, Catalog: k.catalog, Learn: k.learn, Log: slog.New(slog.DiscardHandler)})
		deliver := func() error {
			if err := k.Begin(t.Context()); err != nil {
				return err
			}
			outcome := make(chan error, 1)
			payload := AppendRecord(nil, &kgo.Record{Topic: "out", Value: []byte("v")})
			k.Deliver(t.Context(), Item{Outbox: state.Outbox{Payload: payload}}, func(err error) { outcome <- err })
			k.Send()
			return <-outcome
		}
		if err := deliver(); err != nil || k.toCompare == nil {
			t.Fatalf("without the mailbox, a record ends with %v, and %v is left to compare", err, k.toCompare)
		}
		if err := s.cluster.CreateTopic("mailbox", 1, nil); err != nil {
			t.Fatal(err)
		}
		k.toCompare.MailboxID = s.cluster.TopicInfo("mailbox").TopicID
		time.Sleep(compareAgainAfter)
		if err := deliver(); !errors.As(err, new(forTransaction)) {
			t.Errorf("with the mailbox, a record ends with %v", err)
		}
	})
}

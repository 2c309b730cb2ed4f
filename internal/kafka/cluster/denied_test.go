package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestOnlyTheDenialOfAnInternalTopicIsRememberedForAnHour(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var c Client
		all := []string{OffsetsTopic, TransactionsTopic, "out"}
		c.deniedDescribe.note(OffsetsTopic, kerr.TopicAuthorizationFailed.Code)
		c.deniedDescribe.note(TransactionsTopic, kerr.UnknownTopicOrPartition.Code)
		c.deniedDescribe.note("out", kerr.TopicAuthorizationFailed.Code)
		if got := c.WithoutDenied(all); !slices.Equal(got, all[1:]) {
			t.Errorf("it asks for %v", got)
		}
		c.deniedDescribe.at.Store(OffsetsTopic, time.Now().Add(-time.Hour))
		if got := c.WithoutDenied(all); !slices.Equal(got, all) {
			t.Errorf("an hour later it asks for %v", got)
		}
	})
}

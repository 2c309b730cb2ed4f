package services

import (
	"errors"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/test/harness/services"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestRequestsThatBrokersLackAreNamedWithTheReleaseThatBringsThem(t *testing.T) {
	for _, c := range []struct {
		service services.Profile
		want    []string
	}{
		{services.Kafka23, []string{"OffsetFetch v7", "TxnOffsetCommit v3", "Kafka 2.5"}},
	} {
		_, cl := start(t, c.service)
		err := topics.CheckRequests(wait.Context(t), cl)
		if !errors.Is(err, topics.ErrOldBrokers) {
			t.Fatalf("%s: error %v", c.service.Name, err)
		}
		for _, want := range c.want {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %q lacks %q", c.service.Name, err, want)
			}
		}
	}
	for _, service := range []services.Profile{{Name: "Kafka"}, services.WithoutTakeOver} {
		_, cl := start(t, service)
		if err := topics.CheckRequests(wait.Context(t), cl); err != nil {
			t.Errorf("%s: %v", service.Name, err)
		}
	}
}

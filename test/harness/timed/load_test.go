package timed

import (
	"slices"
	"testing"
	"time"
)

func TestKafkaRemembersTheProducerOfTheLoad(t *testing.T) {
	const producerIDExpiration, longestRun = 24 * time.Hour, time.Hour
	if behind := -slices.Min(clockErrors[:]); behind+longestRun >= producerIDExpiration {
		t.Errorf("a clock is %v behind, so Kafka can store a record of the load twice", behind)
	}
}

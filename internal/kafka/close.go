package kafka

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// CloseReader closes a client that was given these partitions to read, of which the offsets do not matter. Nobody may add one meanwhile.
//
// It works around a race in franz-go v1.22.4 (guardSessionChange). A partition that still waits for its metadata when Close begins is
// assigned when they come: the client fetches again, while Close ends its fetch sessions without a lock.
func CloseReader(client *kgo.Client, given map[string]map[int32]kgo.Offset) {
	partitions := make(map[string][]int32, len(given))
	for topic, offsets := range given {
		partitions[topic] = slices.Collect(maps.Keys(offsets))
	}
	client.RemoveConsumePartitions(partitions)
	client.Close()
}

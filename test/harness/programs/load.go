package programs

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Group is programs of one shape, which share an application.
type Group []*Program

// NewGroup returns so many programs, from that of a seed on.
func NewGroup(seed uint64, size int) (g Group) {
	for i := range uint64(size) {
		g = append(g, New(seed+i*Shapes))
	}
	return g
}

// Topics returns the names of the two ingress topics, and that of the results. Each needs two partitions.
func Topics(prefix string) []string {
	return []string{prefix + "program-0", prefix + "program-1", prefix + ResultsTopic}
}

// Module returns the documents of a module for the endpoint and the ingress. Most modules forward
// headers, so that their calls can be wide.
func (g Group) Module(prefix, url, brokers, consumerGroup string) string {
	names := func(numbers []int) string {
		var all []string
		for _, number := range numbers {
			all = append(all, string(TypeName(number)))
		}
		return strings.Join(all, ", ")
	}
	var topics []string
	for i, t := range g[0].Topics {
		topics = append(topics, fmt.Sprintf("{topic: %s, valueType: %s, targets: [%s], reaches: [%s]}", Topics(prefix)[i], Message.Name(), names(t.Targets), names(t.Reaches)))
	}
	return fmt.Sprintf(`---
kind: io.statefun.endpoints.v2/http
spec: {functions: programs/*, urlPathTemplate: %q}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: programs/in, address: %q, consumerGroupId: %s, startupPosition: {type: earliest}, forwardHeaders: %t, topics: [%s]}
`, url, brokers, consumerGroup, g.ForwardsHeaders(), strings.Join(topics, ", "))
}

// ForwardsHeaders reports whether the functions get the headers and timestamps of records.
func (g Group) ForwardsHeaders() bool { return g[0].Seed%5 != 4 }

// Slots is the first slot behind all records and timers.
func (g Group) Slots() (n int) {
	for _, p := range g {
		n = max(n, p.Slots)
	}
	return n
}

// Input returns the records of the slots in [from, to), for a run whose first slot is at began.
func (g Group) Input(prefix string, began time.Time, from, to int) (records []*kgo.Record) {
	for _, p := range g {
		for _, number := range p.Records {
			if a := p.Acts[number]; a.Slot >= from && a.Slot < to {
				records = append(records, &kgo.Record{
					Topic: Topics(prefix)[a.At.Function], Partition: int32(number % 2), Timestamp: began.Add(time.Duration(a.Slot) * Slot),
					Key: []byte(a.At.ID), Value: fmt.Append(nil, number),
				})
			}
		}
	}
	slices.SortStableFunc(records, func(a, b *kgo.Record) int { return a.Timestamp.Compare(b.Timestamp) })
	return records
}

// Add takes a record of the topic of the results.
func (r Results) Add(record *kgo.Record) {
	r[string(record.Key)] = append(r[string(record.Key)], string(record.Value))
}

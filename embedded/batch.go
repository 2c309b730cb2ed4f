package embedded

import (
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A batchTarget is a call of InBatches.
type batchTarget struct {
	module.Batch
	function statefun.TypeName
}

// InBatches gives the records to a function of [statefun.Batches]: up to size records of one
// partition in a call, at most 20,000. The first of them waits up to wait for the others, at most
// 30 seconds. It implies ForwardHeaders.
//
// The route must be [ByKey], with the other functions that read the topics. If there are none,
// records need no keys:
//
//	embedded.Topics("shop/in", orderType, embedded.ByKey[Order](), "orders").InBatches("shop/store", 1000, time.Second)
func (in *TopicIngress) InBatches(function statefun.TypeName, size int, wait time.Duration) *TopicIngress {
	s := &in.src
	s.given.note("InBatches for " + string(function))
	s.batches = append(s.batches, batchTarget{module.Batch{Size: size, Wait: wait}, function})
	if !slices.Contains(s.targets, function) {
		s.targets = append(s.targets, function)
	}
	return in.ForwardHeaders()
}

// batches gives the topics their batches. Such an ingress has targets in place of its route. A route
// could skip a record now and send it when it is read again, after a database has counted it as written.
func (d *draft) batches(s *source, in *module.Ingress) {
	if !s.onlyByKey {
		d.add(s.at, fmt.Sprintf("ingress %q has InBatches and a route of its own", s.id), "use ByKey, which needs no function here")
	}
	batches := map[protocol.TypeName]module.Batch{}
	for _, b := range s.batches {
		if function, err := protocol.ParseTypeName(string(b.function)); err == nil { // else it is reported as a target
			batches[function] = b.Batch
		}
	}
	for i := range in.Topics {
		in.Topics[i].Batches = batches
	}
}

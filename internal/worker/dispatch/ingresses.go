package dispatch

import (
	"slices"
	"strconv"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// TellIngresses gives the first record of a batch the header protocol.IngressesKey. The stored
// message stays as it is, because a later module can have other ingresses.
func (c *Call) TellIngresses(count int) {
	if count == 0 { // The message is no record, or its ingress is gone.
		return
	}
	first := c.Inputs[0]
	trace := slices.Clone(first[:len(first)-len(protocol.WithoutTrace(first))])
	header := protocol.KafkaHeader{Key: protocol.IngressesKey, Value: []byte(strconv.Itoa(count))}
	c.Inputs[0] = protocol.AppendInvocation(trace, nil, argumentOf(first), header)
}

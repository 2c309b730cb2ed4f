package view

import (
	"context"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// inMemory gives the first addresses of a partition that have messages in memory, in no order: enough to see whether there is another page.
// They are in no order there either, so each page looks at all of them. The loop stands still for one partition at a time.
func (l *Addresses) inMemory(ctx context.Context, q control.AddressQuery, partition int32) (first []protocol.Address, err error) {
	most := max(q.Limit, 1) + 1
	var last *protocol.Address // who comes behind it is on no page that begins here
	err = l.Ask(ctx, func(t Tasks) {
		of := t.Task(partition)
		if of == nil {
			return
		}
		for a := range of.Queues.InMemory(q.Function) {
			if !strings.HasPrefix(a.ID, q.Prefix) || q.After != nil && protocol.CompareAddresses(a, *q.After) <= 0 ||
				last != nil && protocol.CompareAddresses(a, *last) > 0 {
				continue
			}
			first = append(first, a)
			if len(first) == 2*most {
				slices.SortFunc(first, protocol.CompareAddresses)
				first = first[:most]
				last = new(first[most-1])
			}
		}
	})
	return first, err
}

package operate

import (
	"context"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// checkSize refuses a value that is too large for a call too. If Kafka refused its record, the work of
// all partitions would be aborted. The type of an entry is that of its map. It may compress the value
// and ask Kafka for the limit, so it is not for the loop.
func (c *Control) checkSize(ctx context.Context, a protocol.Address, name, typename string, value []byte) error {
	names := state.NameBytes(a, name, typename)
	err := c.app.Sizes.Anew(ctx, func() error { return c.app.Sizes.Check(value, names+recordsize.RowOverhead) })
	if err != nil {
		return fmt.Errorf("%w: the value for state %.100q is too large: %w: raise max.message.bytes of the changelog and the mailbox", control.ErrInvalid, name, err)
	}
	return nil
}

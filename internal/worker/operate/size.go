package operate

import (
	"context"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// checkSize refuses a value that is too large for a call too. If Kafka refused its record, the work of
// all partitions would be aborted. The type of an entry is that of its map.
func (c *Control) checkSize(a protocol.Address, name, typename string, value []byte) error {
	names := 2*len(name) + len(typename) + len(a.ID)
	if mapstate.IsType(typename) {
		names = state.EntryKeyBytes(a, name)
	}
	if err := c.app.Sizes.Check(value, names+recordsize.RowOverhead); err != nil {
		return fmt.Errorf("the value is too large: %w: raise max.message.bytes of the changelog and the mailbox", err)
	}
	return nil
}

// checkSizeAnew is checkSize, and notices a limit that was raised. It may ask Kafka, so it is not for the loop.
func (c *Control) checkSizeAnew(ctx context.Context, a protocol.Address, name, typename string, value []byte) error {
	if err := c.app.Sizes.Anew(ctx, func() error { return c.checkSize(a, name, typename, value) }); err != nil {
		return fmt.Errorf("%w: %w", control.ErrInvalid, err)
	}
	return nil
}

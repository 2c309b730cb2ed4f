package commit

import (
	"errors"
	"fmt"
)

// ErrChangelog means that the changelog is not the log that the store was filled from. A take-over finds out what has happened to it.
var ErrChangelog = errors.New("the changelog was cut off, or deleted and created again")

// checkChangelog fails if rows of tx have got offsets that the store is already past. Most brokers take records by the name of their topic, so
// they accept them for a new topic of the same name. The check needs no request.
func (c *Committer) checkChangelog(tx *Transaction) error {
	for i := range tx.Parts {
		part := &tx.Parts[i]
		if part.Restoring || len(part.Rows) == 0 {
			continue
		}
		first := part.lastOffset + 1 - int64(len(part.Rows))
		if at, known, _ := c.Store.Position(part.Partition); known && first < at.Offset { // applyToStore reports a store that has failed
			return fmt.Errorf("%w: %s partition %d goes on at offset %d, the state on disk at %d", ErrChangelog, c.topics.Changelog, part.Partition, first, at.Offset)
		}
	}
	return nil
}

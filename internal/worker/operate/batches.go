package operate

import (
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
)

// mostWaitsAt bounds the records that a worker names for a function, each of which may need the disk.
const mostWaitsAt = 10

// waitsAt returns the first record of each failing address of a batch function. Only the loop may call it.
func waitsAt(c *Control, fn protocol.TypeName) (records []control.Origin) {
	for _, failing := range c.book.List(failures.Query{Function: fn, Limit: mostWaitsAt}) {
		if c.ownedNow(failing.Partition) != nil {
			continue
		}
		first, err := c.task(failing.Partition).Messages(failing.Address, 1) // The next call reports an error of the disk.
		if err == nil && len(first) > 0 && first[0].Origin != nil {
			records = append(records, control.Origin(first[0].Origin.Place()))
		}
	}
	return records
}

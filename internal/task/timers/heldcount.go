package timers

import (
	"iter"
	"maps"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// AllHeldMessages yields each function that has held messages, with their number.
func (s *Service) AllHeldMessages() iter.Seq2[protocol.TypeName, int] {
	return maps.All(s.heldMessages)
}

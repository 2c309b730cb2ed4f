package state

import "github.com/statefun-kafka/statefun-kafka/internal/protocol"

// Partition reads the rows of one partition.
type Partition struct {
	store *Store
	id    int32
}

// Partition is the view of one partition.
func (s *Store) Partition(id int32) Partition { return Partition{s, id} }

// Get is Store.GetCached.
func (p Partition) Get(key []byte) ([]byte, error) { return p.store.GetCached(p.id, key) }

// Scan is Store.Scan.
func (p Partition) Scan(from, to []byte, limit int, visit func(key, value []byte) error) error {
	return p.store.Scan(p.id, from, to, limit, visit)
}

// ScanBack is Store.ScanBack.
func (p Partition) ScanBack(from, to []byte, limit int, visit func(key, value []byte) error) error {
	return p.store.ScanBack(p.id, from, to, limit, visit)
}

// Addresses is Store.Addresses.
func (p Partition) Addresses(q AddressScan, visit func(protocol.Address) bool) error {
	return p.store.Addresses(p.id, q, visit)
}

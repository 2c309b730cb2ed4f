package transaction

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
)

// Slots is the number of transactional ids that a worker uses at a time.
const Slots = 2

// WorkerID returns one of the transactional ids of a worker.
func WorkerID(application, worker string, slot int) string {
	return application + "-" + worker + "-" + strconv.Itoa(slot)
}

// nextID returns the id that replaces one of WorkerID, without meeting those of the worker's other slots.
func nextID(id string) string {
	at := strings.LastIndexByte(id, '-') + 1
	slot, _ := strconv.Atoi(id[at:])
	return id[:at] + strconv.Itoa(slot+Slots)
}

// WorkerOf returns the worker that has a transactional id; ours is false for an id that belongs to no worker of the application.
func WorkerOf(application, id string) (worker string, ours bool) {
	rest, ours := strings.CutPrefix(id, application+"-")
	at := strings.LastIndexByte(rest, '-')
	if !ours || at < 0 {
		return "", false
	}
	return rest[:at], true
}

// Committers finds all transactional ids of the workers whose names stand beside the application's offsets: the last owners of its partitions.
func Committers(brokers *cluster.Client, application string) cluster.Candidates {
	return func(ctx context.Context) ([]string, error) {
		texts, err := brokers.OffsetMetadata(ctx, application)
		ids := map[string]bool{}
		for _, text := range texts {
			m, _, _ := ParseMetadata(text) // what cannot be read names nobody
			worker, ours := WorkerOf(application, m.Producer)
			for slot := 0; ours && slot < Slots; slot++ {
				ids[WorkerID(application, worker, slot)] = true
			}
		}
		return slices.Sorted(maps.Keys(ids)), err
	}
}

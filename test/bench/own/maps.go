package main

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

var (
	entryType = statefun.Bytes("bench/entry")
	entries   = statefun.MapOf("entries", entryType)
	expiring  = statefun.MapOf("expiring", entryType, statefun.ExpireAfterWrite(record.EntryLifetime))
	queue     = statefun.MapBy[int64]("queue", entryType)
)

// mapFunctions returns the functions with maps. Each puts a number from the entry that it has read
// into its output, which proves that it got the right entry.
func mapFunctions(out func(*statefun.Context, []byte)) []statefun.Function {
	function := func(name statefun.TypeName, state statefun.State, change func(*statefun.Context, record.Parsed) (int64, error)) statefun.Function {
		invoke := func(ctx *statefun.Context, value []byte) error {
			input, err := record.Parse(value)
			if err != nil {
				return err
			}
			n, err := change(ctx, input)
			if err != nil {
				return err
			}
			record.SetCount(value, n)
			out(ctx, value)
			return nil
		}
		return statefun.Function{Type: name, States: []statefun.State{state}, Invoke: statefun.ByType(statefun.On(values, invoke))}
	}
	return []statefun.Function{
		function("bench/map", entries, changeEntry),
		function("bench/queue", queue.WithPrefetch(func(*statefun.Context, statefun.Message) ([]int64, []statefun.Range) {
			return nil, []statefun.Range{{Limit: 50}}
		}), pushAndPop),
		function("bench/expiring", expiring.WithPrefetch(func(_ *statefun.Context, m statefun.Message) ([]string, []statefun.Range) {
			input, _ := record.Parse(m.Bytes())
			return []string{scattered(input.Seq / 2)}, nil
		}), func(ctx *statefun.Context, input record.Parsed) (int64, error) {
			return increment(ctx, expiring, scattered(input.Seq/2))
		}),
	}
}

// changeEntry counts in the entry whose number the input has as its count. The inputs that fill the
// map have their own number there, and read nothing.
func changeEntry(ctx *statefun.Context, input record.Parsed) (int64, error) {
	if uint64(input.Count) == input.Seq {
		entries.Set(ctx, scattered(input.Seq), newEntry(1))
		return 1, nil
	}
	return increment(ctx, entries, scattered(uint64(input.Count)))
}

func increment(ctx *statefun.Context, m *statefun.MapSpec[string, []byte], key string) (int64, error) {
	entry, present, err := m.Lookup(ctx, key)
	if err != nil {
		return 0, err
	}
	n := int64(1)
	if present {
		n += numberOf(entry)
	}
	m.Set(ctx, key, newEntry(n))
	return n, nil
}

// pushAndPop gives its range no lower bound, so the worker has to get past the deleted entries.
func pushAndPop(ctx *statefun.Context, input record.Parsed) (int64, error) {
	queue.Set(ctx, int64(input.Seq), newEntry(int64(input.Seq)))
	first, err := queue.Range(ctx, statefun.Range{Limit: 1})
	if err != nil {
		return 0, err
	}
	if input.Seq >= record.QueueLength {
		queue.Remove(ctx, first[0].Key)
	}
	return numberOf(first[0].Value), nil
}

// scattered returns a key of its own for each number. The keys are spread as hashes are.
func scattered(n uint64) string { return fmt.Sprintf("%016x", n*0x9e3779b97f4a7c15) }

// newEntry fills the entry with random bytes, so that compression cannot flatter its cost.
func newEntry(n int64) []byte {
	entry := make([]byte, record.EntrySize)
	_, _ = rand.Read(entry) // it never fails
	binary.BigEndian.PutUint64(entry, uint64(n))
	return entry
}

func numberOf(entry []byte) int64 { return int64(binary.BigEndian.Uint64(entry)) }

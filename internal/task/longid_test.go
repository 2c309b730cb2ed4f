package task

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

// An id may be as large as a record, and a function may have many states.
func TestALongIDIsInMemoryOnceAndCounts(t *testing.T) {
	const calls, count, size = 4, 16, 480_000
	var held int64
	var ready []*Queue
	registry := states.NewRegistry()
	w := New(Config{Store: memory{}, Registry: registry, Ready: func(q *Queue) { ready = append(ready, q) }, Held: func(n int64) { held += n }})
	var specs []protocol.StateSpec
	for i := range count {
		specs = append(specs, protocol.StateSpec{Name: fmt.Sprint("state-", i), Type: "t/long", Mode: protocol.ExpireAfterWrite, ExpireAfter: time.Hour})
	}
	if _, err := registry.Register(address("f/").Type, specs); err != nil {
		t.Fatal(err)
	}
	before := liveHeap()
	for i := range calls {
		w.Deliver(newMessage(address(fmt.Sprint("f/", i, strings.Repeat("x", size))), nil, "m"), 1000)
	}
	if held < calls*size || held > calls*(size+1000) {
		t.Errorf("%d ids of %d bytes count as %d bytes of the read budget", calls, size, held)
	}
	var flying []*Call
	for _, q := range ready {
		c, err := w.Take(new(Call), q, 10, 1000, time.UnixMilli(1000))
		if err == nil {
			err = c.Complete(w.Rows.Store.Get, time.UnixMilli(1000))
		}
		if err != nil {
			t.Fatal(err)
		}
		flying = append(flying, c)
	}
	if taken := liveHeap() - before; taken > 3*calls*size {
		t.Errorf("%d calls with %d bytes of ids take %d bytes", calls, calls*size, taken)
	}
	for _, c := range flying {
		if err := c.Apply(&Effects{}, time.UnixMilli(1000)); err != nil {
			t.Fatal(err)
		}
	}
	if held != 0 || w.Queues.Use(address("f/").Type).Entries != 0 {
		t.Errorf("%d bytes are held when everything is done", held)
	}
}

// Very many addresses may wait on disk for a function that is down. Their ids stay in memory, and must not use up what others need to be read.
func TestIDsOfUsualLengthDoNotCountOnDisk(t *testing.T) {
	var held int64
	w := New(Config{Store: memory{}, Registry: states.NewRegistry(), Ready: func(*Queue) {}, Held: func(n int64) { held += n }})
	for i := range 1000 {
		w.Queues.queue(address(fmt.Sprint("f/https://example.com/", i, strings.Repeat("x", 500)))) // without a message in memory
	}
	if held != 0 {
		t.Errorf("1000 addresses on disk take %d bytes of the read budget", held)
	}
}

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

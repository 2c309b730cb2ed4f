package httpout

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// What waits has its bodies on disk. In memory a request takes 96 bytes, with an address of its own some 250.
func TestAWaitingRequestTakesLittleMemory(t *testing.T) {
	const requests = 30_000
	for name, c := range map[string]struct {
		addresses int
		most      uint64
	}{"of one address": {1, 150}, "of an address each": {requests, 350}} {
		t.Run(name, func(t *testing.T) {
			e := egress("http://bank.example.com/")
			e.Paused = true
			l := prepare(t, e)
			for i := range requests {
				l.send(fmt.Sprintf("customer-%d", i%c.addresses), `{"path":"charges","json":{"text":"a body that is not kept in memory while it waits, however long it may be"}}`)
			}
			before := heapBytes()
			l.open(0)
			wait.Until(t, "all requests to be read", func() bool { return l.service.Waiting() >= requests })
			if each := (heapBytes() - before) / requests; each > c.most {
				t.Errorf("a request takes %d bytes, want %d at most", each, c.most)
			} else {
				t.Logf("a request takes %d bytes", each)
			}
		})
	}
}

func heapBytes() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

package day

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

const (
	// tick is the time between two orders of the steady load, and between two payments.
	tick = time.Second
	// While more than mostMissing results are missing, the load has a tenth of its rate. A slow
	// machine would otherwise fall behind for ever.
	mostMissing = 100
)

type order struct {
	id, extra string // extra is the name of a further step, or empty
	cents     int
}

// A payment is a record of the topic that an edition has added.
type payment struct {
	id             string
	edition, cents int
}

// customers send orders and returns through backend.py, and payments through Kafka.
type customers struct {
	site    *site
	ctx     context.Context
	backend io.WriteCloser
	senders sync.WaitGroup

	mu       sync.Mutex
	orders   []order
	payments []payment
	kept     []string // the orders that are not returned yet
	due      []string // the keys of the output that the input so far must lead to
	edition  int      // payments go to the topics of the editions up to this one
}

func newCustomers(s *site) *customers {
	cmd := exec.Command(s.backendPython, "-B", "backend.py", "http://"+s.webAddresses[0], "http://"+s.webAddresses[1])
	cmd.Env = append(cmd.Environ(), "PYTHONPATH="+root+"/python/src", "no_proxy=*")
	input, err := cmd.StdinPipe()
	must(s.t, err)
	s.backend = s.start("backend", cmd)
	c := &customers{site: s, ctx: s.t.Context(), backend: input}
	s.t.Cleanup(c.senders.Wait)
	return c
}

// begin starts the steady load. One order in eight is kept until somebody returns it, perhaps
// several releases later.
func (c *customers) begin(random *rand.Rand) (end func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	ended := make(chan struct{})
	c.senders.Go(func() {
		defer close(ended)
		for n := 0; process.Pause(ctx, tick); n++ {
			if n%10 > 0 && c.site.missing(c.dueOutput()) > mostMissing {
				continue
			}
			id := c.place([]string{"pack", "", ""}[random.IntN(3)], 1+random.IntN(999))
			if random.IntN(8) > 0 {
				c.giveBack(id)
			}
			c.mu.Lock()
			if cents := 1 + random.IntN(999); c.edition > 1 {
				c.payLocked(payment{fmt.Sprint("p-", n), 2 + n%(c.edition-1), cents})
			}
			c.mu.Unlock()
		}
	})
	return func() {
		cancel()
		<-ended
	}
}

func (c *customers) place(extra string, cents int) (id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id = fmt.Sprint("o-", len(c.orders))
	c.orders, c.kept, c.due = append(c.orders, order{id, extra, cents}), append(c.kept, id), append(c.due, "mail/"+id)
	c.tellLocked("place", id, cents, extra)
	return id
}

// giveBack returns orders, and gives the keys of their receipts.
func (c *customers) giveBack(ids ...string) (receipts []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		receipts = append(receipts, "receipt/"+id)
		c.tellLocked("return", id)
	}
	c.kept = slices.DeleteFunc(slices.Clone(c.kept), func(id string) bool { return slices.Contains(ids, id) })
	c.due = append(c.due, receipts...)
	return receipts
}

// payLocked writes a payment. Each account belongs to one topic, so the order of its ledger is certain.
func (c *customers) payLocked(p payment) {
	c.payments, c.due = append(c.payments, p), append(c.due, "mail/"+p.id)
	record := kgo.KeyStringRecord(fmt.Sprintf("a-%d-%d", p.edition, p.cents%5), fmt.Sprintf(`{"id": %q, "cents": %d}`, p.id, p.cents))
	record.Topic = fmt.Sprint("payments-", p.edition)
	c.site.producer.Produce(c.ctx, record, func(_ *kgo.Record, err error) {
		if err != nil && c.ctx.Err() == nil {
			c.site.t.Errorf("write the payment %s: %v", p.id, err)
		}
	})
}

func (c *customers) payUpTo(edition int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.edition = edition
}

func (c *customers) dueOutput() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.due)
}

// repeat sends all that other customers have sent, whose load has ended.
func (c *customers) repeat(other *customers) {
	for i, o := range other.orders {
		if i%50 == 0 { // all at once, they would need more connections than nginx has
			c.site.await("room for more orders", func() int { return c.site.missing(c.dueOutput()) - mostMissing })
		}
		c.giveBack(c.place(o.extra, o.cents))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range other.payments {
		c.payLocked(p)
	}
}

// tellLocked gives the backend a line. A write fails only if the backend has ended, which
// supervise reports.
func (c *customers) tellLocked(words ...any) { _, _ = fmt.Fprintln(c.backend, words...) }

// leave waits until the client has confirmed each start and signal.
func (c *customers) leave() {
	c.backend.Close()
	c.site.until("the backend to end", func() bool { return c.site.backend.Ended() && c.site.backend.Code() == 0 })
}

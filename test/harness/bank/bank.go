// Package bank is an HTTP service that charges payments and is hard to work with, for tests of whatever has to charge each payment once.
//
// Like real services it recognizes a repeated request by its Idempotency-Key, and it may fail before or after it has charged. It counts
// the effects of each payment by the keys under which it was charged, so a caller that repeats a request under a new key charges twice.
package bank

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"
)

// Faults say how often a request meets one, as a share of all requests.
type Faults struct {
	Fails float64 // answers 500 and charges nothing
	Drops float64 // charges, and drops the connection before an answer
	Hangs float64 // charges nothing, and answers nothing until the client gives up
	// PerSecond is how many requests the bank takes in a second. It answers others with 429. 0: all.
	PerSecond int
}

// Charge is the body of a request.
type Charge struct {
	Payment  string `json:"payment"`
	Customer string `json:"customer"`
	Cents    int    `json:"cents"`
}

// Counts are what the bank has seen.
type Counts struct {
	Calls     int // requests with a payment
	Charged   int // payments
	Twice     int // payments that were charged under more than one key
	Failures  int // requests that met a fault, without the throttled ones
	Throttled int
	Early     int // requests that came before the end of a Retry-After
	Disorder  int // first requests that came before the answer to an earlier payment of the customer
}

// Bank is an http.Handler. It is safe for concurrent use.
type Bank struct {
	mu       sync.Mutex
	faults   Faults
	seed     uint64
	counts   Counts
	keys     map[string]map[string]bool // by payment
	attempts map[string]int             // by key
	open     map[string]string          // the payment of a customer that has no answer yet
	second   time.Time                  // that is counted
	taken    int                        // in this second
	closedTo time.Time                  // end of the last Retry-After
	down     bool
}

// New returns a bank. The same seed gives the same faults to the same keys.
func New(seed uint64, faults Faults) *Bank {
	return &Bank{seed: seed, faults: faults, keys: map[string]map[string]bool{}, attempts: map[string]int{}, open: map[string]string{}}
}

// Counts returns what the bank has seen so far.
func (b *Bank) Counts() Counts {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.counts
}

// Down makes the bank answer everybody with 503, or ends that.
func (b *Bank) Down(is bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.down = is
}

// outcome is what becomes of a request.
type outcome int

const (
	charged outcome = iota
	failed
	dropped
	hanging
	throttled
	down
)

// ServeHTTP charges a payment, if no fault keeps it from that.
func (b *Bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var c Charge
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = json.Unmarshal(body, &c)
	}
	key := r.Header.Get("Idempotency-Key")
	if err != nil || c.Payment == "" || key == "" {
		http.Error(w, fmt.Sprintf("want a payment and the header Idempotency-Key, got %q (%v)", body, err), http.StatusBadRequest)
		return
	}
	switch b.take(key, c) {
	case charged:
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		_, _ = fmt.Fprintf(w, `{"payment":%q,"cents":%d}`, c.Payment, c.Cents)
		b.answered(c)
	case failed:
		http.Error(w, "the bank has a bad moment", http.StatusInternalServerError)
	case dropped:
		panic(http.ErrAbortHandler)
	case hanging:
		<-r.Context().Done()
	case throttled:
		w.Header().Set("Retry-After", "1")
		http.Error(w, "too many requests", http.StatusTooManyRequests)
	case down:
		http.Error(w, "closed", http.StatusServiceUnavailable)
	}
}

// take counts a request, and charges its payment unless a fault comes before.
func (b *Bank) take(key string, c Charge) outcome {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.counts.Calls++
	if b.down {
		return down
	}
	if b.throttles(time.Now()) {
		b.counts.Throttled++
		return throttled
	}
	if other := b.open[c.Customer]; other != "" && other != c.Payment {
		b.counts.Disorder++
	}
	b.open[c.Customer] = c.Payment
	b.attempts[key]++
	met := b.fault(key, b.attempts[key])
	if met != charged {
		b.counts.Failures++
	}
	if met == charged || met == dropped {
		b.charge(key, c)
	}
	return met
}

func (b *Bank) charge(key string, c Charge) {
	under := b.keys[c.Payment]
	if under == nil {
		under = map[string]bool{}
		b.keys[c.Payment] = under
		b.counts.Charged++
	}
	if !under[key] && len(under) == 1 {
		b.counts.Twice++
	}
	under[key] = true
}

func (b *Bank) answered(c Charge) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open[c.Customer] == c.Payment {
		delete(b.open, c.Customer)
	}
}

// throttles reports whether a request is one too many in its second.
func (b *Bank) throttles(now time.Time) bool {
	if b.faults.PerSecond == 0 {
		return false
	}
	if now.Before(b.closedTo) {
		b.counts.Early++
		return true
	}
	if now.Sub(b.second) >= time.Second {
		b.second, b.taken = now, 0
	}
	b.taken++
	if b.taken <= b.faults.PerSecond {
		return false
	}
	b.closedTo = now.Add(time.Second)
	return true
}

// fault draws what happens to an attempt: the same for the same key, whenever it comes.
func (b *Bank) fault(key string, attempt int) outcome {
	hash := fnv.New64a()
	_, _ = fmt.Fprintf(hash, "%s %d", key, attempt)
	at := rand.New(rand.NewPCG(b.seed, hash.Sum64())).Float64()
	switch f := b.faults; {
	case at < f.Fails:
		return failed
	case at < f.Fails+f.Drops:
		return dropped
	case at < f.Fails+f.Drops+f.Hangs:
		return hanging
	}
	return charged
}

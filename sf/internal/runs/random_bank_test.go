package runs_test

import (
	"fmt"
	"slices"
	"strings"
)

// This file has a bank that honours idempotency keys, and the audit of its books.

// books are what the bank knows of one run, through all its retries.
type books struct {
	restart int                 // that of the actor when the run began
	keys    map[string][]string // by request
	// A request may have one key for each time that the code makes it, and one for each new key that an
	// operator has asked for.
	most, renewed map[string]int
	paid          map[string]bool // and not refunded
	// inDoubt are the refunds of payments that have once lacked a result. A refund must expect that there
	// is nothing to undo then, so it may have several keys.
	inDoubt map[string]bool
	// paidLate are the payments that a retry has repeated behind their refunds.
	paidLate map[string]bool
}

func newBooks(restart int) *books {
	return &books{restart, map[string][]string{}, map[string]int{}, map[string]int{}, map[string]bool{}, map[string]bool{}, map[string]bool{}}
}

func (t *task) request() string { return t.kind + " " + t.text }

func (b *books) doubt(t *task) {
	if what, is := strings.CutPrefix(t.text, "pay "); is {
		b.inDoubt[t.kind+" refund "+what] = true
	}
}

// An account is what a key stands for.
type account struct {
	books   *books
	request string
	receipt string // empty until the request has been carried out
}

type bank map[string]*account

// note learns the key with which a task is sent.
func (b bank) note(t *task, key string) error {
	books := t.in.run.books
	if b[key] == nil {
		b[key], books.keys[t.request()] = &account{books: books, request: t.request()}, append(books.keys[t.request()], key)
	}
	switch {
	case b[key].books != books || b[key].request != t.request():
		return fmt.Errorf("%q has the key of another request, %q", t.request(), b[key].request)
	case t.key != "" && t.key != key:
		return fmt.Errorf("%q changes its key between attempts", t.request())
	case t.key == "" && slices.ContainsFunc(t.in.run.tasks, func(other *task) bool { return other.key == key }):
		return fmt.Errorf("two steps %q have one key", t.request())
	}
	t.key = key
	return nil
}

// carryOut acts once for each key. Some receipts are long, so that journals get several pages.
func (b bank) carryOut(key string) (receipt string) {
	a := b[key]
	if a.receipt == "" {
		a.receipt = key + strings.Repeat(".", []int{0, 0, 0, 2000}[checksum(key)%4])
		if words := strings.Fields(a.request); words[1] == "pay" || words[1] == "refund" {
			a.books.paid[words[2]] = words[1] == "pay"
		}
	}
	return a.receipt
}

// audit checks the books at the end of a run.
func (r *modelRun) audit() error {
	b, counts := r.books, map[string]int{}
	var payments, refunds []string
	for _, t := range r.tasks {
		counts[t.request()]++
		b.most[t.request()] = max(b.most[t.request()], counts[t.request()])
		if t.ended == 0 || t.err != nil {
			b.doubt(t)
		}
		if what, is := strings.CutPrefix(t.text, "pay "); is {
			payments = append(payments, what)
		} else if what, is := strings.CutPrefix(t.text, "refund "); is && slices.Contains(payments, what) {
			refunds = append(refunds, what)
		}
	}
	for request, keys := range b.keys {
		if len(keys) > b.most[request]+b.renewed[request] && !b.inDoubt[request] {
			return fmt.Errorf("%q is done twice: it has %d keys", request, len(keys))
		}
	}
	if r.hasEnded && r.err == nil {
		return r.auditWork()
	}
	if !r.hasUndoneAll {
		return nil
	}
	if slices.Reverse(refunds); !slices.Equal(payments, refunds) {
		return fmt.Errorf("the payments are %q, and the refunds from the last one %q", payments, refunds)
	}
	if i := slices.IndexFunc(payments, func(what string) bool { return b.paid[what] && !b.paidLate[what] }); i >= 0 {
		return fmt.Errorf("%s stays paid: the bank has answered its refund from the cache", payments[i])
	}
	return nil
}

// auditWork checks a run that is done. What it takes for paid, the bank must have, and not have refunded.
func (r *modelRun) auditWork() error {
	for _, t := range r.results {
		if what, is := strings.CutPrefix(t.text, "pay "); is && t.err == nil && !r.books.paid[what] {
			return fmt.Errorf("the run is done, and %s is not paid", what)
		}
	}
	return nil
}

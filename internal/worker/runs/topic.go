package runs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

const (
	// lookTimeout is how long an answer waits for the brokers to tell of the topic.
	lookTimeout = 5 * time.Second
	// lookEvery is the pause between two looks at a topic that takes no records.
	lookEvery = 30 * time.Second
	// longestPause bounds the pause after a refusal that no look shows. The pause doubles, because each attempt costs a transaction.
	longestPause = time.Hour
)

// ErrRefused marks a transaction that was aborted because the topic has refused a record.
var ErrRefused = errors.New("write the history of runs")

var errOtherPurpose = errors.New("seems to serve another purpose")

// topicState is what is known of the topic.
type topicState struct {
	usable     bool  // the topic needs no look before the next record
	why        error // why the topic takes no records
	batchBytes int
	lookAt     time.Time // no look comes earlier
	aborts     int       // transactions in a row that may have failed over the topic
	pause      time.Duration
}

// Prepare finds out whether the topic takes records, and creates it if need be. It must be called BEFORE Add, and not by the loop. Only the first
// ends wait for the brokers together: once the topic is known to take nothing, one end in lookEvery waits.
func (h *History) Prepare(ctx context.Context) {
	if h.Taken() {
		h.looked(0, h.errTaken())
		return
	}
	if !h.needsLook() {
		return
	}
	select {
	case h.looking <- struct{}{}:
		defer func() { <-h.looking }()
	case <-ctx.Done():
		return
	}
	if !h.needsLook() {
		return
	}
	h.mu.Lock()
	if h.topic.why != nil {
		h.topic.lookAt = time.Now().Add(lookEvery)
	}
	h.mu.Unlock()
	if batchBytes, err := h.look(ctx); ctx.Err() == nil { // else the answer is dropped
		h.looked(batchBytes, err)
	}
}

func (h *History) needsLook() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.topic.usable && !time.Now().Before(h.topic.lookAt)
}

func (h *History) look(ctx context.Context) (batchBytes int32, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	if batchBytes, err = h.Create(ctx); err != nil {
		return 0, err
	}
	first, start, err := h.oldest(ctx)
	for kerr.IsRetriable(err) && backoff.Sleep(ctx, lookTimeout/100) { // brokers learn of a new topic one by one
		first, start, err = h.oldest(ctx)
	}
	isEmpty := err == nil && first == nil && start == 0
	quiet := isEmpty && h.isQuiet(ctx)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.quiet = quiet && !h.written
	if isEmpty && h.written { // the topic was deleted
		h.since, h.written = time.Now().UTC(), false
	}
	return batchBytes, err
}

func (h *History) looked(batchBytes int32, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := &h.topic
	t.usable, t.why, t.batchBytes, t.lookAt = err == nil, err, int(batchBytes), time.Time{}
	if err != nil {
		t.lookAt = time.Now().Add(lookEvery)
	}
}

// Aborted notes that the transaction of a batch has failed. If the topic may be the cause, the next end looks at the topic first. If the next
// transaction fails too, the cause is one that no look shows, and the topic gets no records for a while.
func (h *History) Aborted(b *Batch, err error, now time.Time) {
	if !b.recorded {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	t := &h.topic
	t.usable = false
	if !errors.Is(err, ErrRefused) && !errors.Is(err, context.DeadlineExceeded) {
		return
	}
	t.aborts++
	if t.aborts == 1 {
		t.pause = 0
		return
	}
	t.pause = backoff.Next(t.pause, lookEvery, longestPause)
	t.why, t.lookAt = err, now.Add(t.pause)
}

func (h *History) errTaken() error {
	return fmt.Errorf("topic %s %w: the history needs a topic of this name for itself, with one partition", h.Topic, errOtherPurpose)
}

package httpout

import (
	"bytes"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

// A run that fails or is cancelled may leave thousands of steps waiting for their turn. The transaction that ends the run withdraws their requests.

// MarkOf returns the mark of the requests whose HeaderRun names a run.
func MarkOf(at protocol.Address, run string, epoch int) outbox.Mark {
	return stored{function: at.Type, run: fmt.Sprintf("%s.%d", run, epoch)}.mark(at.ID)
}

// MarkOfRow returns the mark of any row of the outbox. It parses only requests that may have one.
func MarkOfRow(sender string, payload []byte) outbox.Mark {
	const withoutTopic = "\x01\x00"
	if !bytes.HasPrefix(payload, []byte(withoutTopic)) || !bytes.Contains(payload, []byte(HeaderRun)) {
		return outbox.Mark{}
	}
	s, _ := storedOf(payload) // A row that is no request names no run.
	return s.mark(sender)
}

// mark is a stored format, because withdrawals have it.
func (s stored) mark(sender string) outbox.Mark {
	if s.run == "" {
		return outbox.Mark{}
	}
	return outbox.Mark(idOf(s.run + " " + s.function.String() + "/" + sender))
}

// withdraw ends the requests whose rows come before the withdrawal of their mark.
func (s *Service) withdraw(feed *partitionFeed, withdrawals map[outbox.Mark]uint64) {
	if len(withdrawals) == 0 {
		return
	}
	for q := feed.first; q != nil; q = q.newer {
		if q.seq >= withdrawals[feed.marks[q]] {
			continue
		}
		if q.run == nil {
			s.start(q, false)
		}
		q.run.withdrawn.Store(true)
		s.endWithdrawn(q.run)
	}
}

// endWithdrawn ends a withdrawn request. An attempt that is not cancellable goes on, and is the last one.
func (s *Service) endWithdrawn(r *run) {
	if r.outcome != nil || r.calling && !r.cancellable {
		return
	}
	if r.calling && len(r.stops) > 0 {
		s.stopAttempt(r)
		return
	}
	if r.calling {
		r.end()
	}
	s.finish(r, withdrawnOutcome())
}

func withdrawnOutcome() outcome {
	return outcome{fault: faultEnded, why: "its run has ended, or has cancelled it"}
}

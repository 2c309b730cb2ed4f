package adminapi

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// This file lets reads wait for slow brokers, and keeps what a worker knows when the brokers are too late.

// longestRead bounds readTime. The client's time-out for the status is three times as long.
const longestRead = 15 * time.Second

// readTime is how long a read may take for which a worker may have to ask the brokers.
func (s *Server) readTime() time.Duration { return s.allowing(answerTime) }

// brokersAreSlow reports whether a read that was late would be late again if the client repeated it.
func (s *Server) brokersAreSlow() bool { return s.readTime() >= longestRead/3 }

// allowing extends a short limit in proportion to the latency of the brokers.
func (s *Server) allowing(limit time.Duration) time.Duration {
	return max(limit, min(limit+s.worker.Allowance().Round(answerTime/10), longestRead))
}

// groupKey is where the parts of one request find the groupAnswer that they share.
type groupKey struct{}

type groupAnswer struct {
	members []control.Member
	err     error
}

// withGroup asks once who is in the group, for all that is done with the returned context.
func (s *Server) withGroup(ctx context.Context) context.Context {
	members, err := s.group(ctx)
	return context.WithValue(ctx, groupKey{}, groupAnswer{members, err})
}

// group lists the workers, unless the brokers need too long. The caller may change the list.
func (s *Server) group(ctx context.Context) ([]control.Member, error) {
	answer, shared := ctx.Value(groupKey{}).(groupAnswer)
	if !shared {
		limited, cancel := context.WithTimeout(ctx, s.readTime())
		defer cancel()
		answer.members, answer.err = s.worker.Workers(limited)
	}
	return append([]control.Member{}, answer.members...), answer.err
}

// ownPartitions lists this worker's partitions. If their end offsets do not come in time, only the
// unread records are missing. A worker that has not said how long it waits gets an error instead: it
// is of a version that would take the list for complete.
func (s *Server) ownPartitions(ctx context.Context) (PartitionList, error) {
	from := senderOf(ctx)
	limited, cancel := context.WithTimeout(ctx, cmp.Or(from.waits, s.readTime())/10*9) // the rest is for the way back
	defer cancel()
	all, err := s.worker.Partitions(limited)
	if errors.Is(err, control.ErrNoEnds) && (!from.forwarded || from.waits > 0) {
		return PartitionList{all, []Missing{{Worker: s.worker.Name(), Partitions: []int32{}, Reason: err.Error()}}}, nil
	}
	return PartitionList{Partitions: all}, err
}

// appendTold adds what a worker has itself called missing in its answer.
func appendTold(missing, told []Missing) []Missing {
	for _, m := range told {
		m.reached = true
		missing = append(missing, m)
	}
	return missing
}

package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const (
	// maxFunctions bounds the functions whose progress is followed: messages may make up function names.
	maxFunctions = 1024
	// SkipsInARow is how many skipped messages say that the function is at fault, and not a single message.
	SkipsInARow = 3
	// ReportSkipsFor is how long operators are told of skipped messages if no further one comes.
	ReportSkipsFor = time.Minute
	// SlowCall is the duration from which a call is not quick.
	SlowCall = time.Second
	// slowFor is how long a function counts as slow after a slow call. Many functions are slow only for some of their messages.
	slowFor = time.Hour
)

// Progress finds the functions that get nothing done although none of their addresses is failing: they answer no call, or all their messages are skipped.
type Progress map[protocol.TypeName]*functionProgress

type functionProgress struct {
	answeredAt time.Time     // when the last call took effect
	slowest    time.Duration // the longest duration among the latest calls
	slowAt     time.Time     // when the last slow call took effect

	skipped             int // messages that onFailure has dropped since that call
	firstSkip, lastSkip time.Time
}

// of returns the progress of a function. Beyond maxFunctions it returns a value that is not kept.
func (p Progress) of(fn protocol.TypeName) *functionProgress {
	f := p[fn]
	if f == nil {
		f = &functionProgress{}
		if len(p) < maxFunctions {
			p[protocol.TypeName{Namespace: strings.Clone(fn.Namespace), Name: strings.Clone(fn.Name)}] = f // the name may be a part of a large message
		}
	}
	return f
}

// Answered notes a call that has taken effect. The duration of a slow call counts less with each later call.
func (p Progress) Answered(fn protocol.TypeName, took time.Duration, now time.Time) {
	f := p.of(fn)
	f.answeredAt, f.slowest, f.skipped = now, max(took, f.slowest-f.slowest/32), 0
	if took >= SlowCall {
		f.slowAt = now
	}
}

// IsQuick reports whether a function is known to answer quickly.
func (p Progress) IsQuick(fn protocol.TypeName) bool {
	f := p[fn]
	return f != nil && f.answeredAt.Sub(f.slowAt) > slowFor
}

// Skipped notes that the policy onFailure has dropped messages of a function.
func (p Progress) Skipped(fn protocol.TypeName, messages int, now time.Time) {
	f := p.of(fn)
	if f.skipped == 0 {
		f.firstSkip = now
	}
	f.skipped, f.lastSkip = f.skipped+messages, now
}

// IsSilent reports whether a function with a call in flight since the given time has answered no call for much longer than its calls usually take.
func (p Progress) IsSilent(fn protocol.TypeName, since, now time.Time) bool {
	f := p[fn]
	if f == nil {
		return len(p) < maxFunctions && now.Sub(since) >= control.LongWait
	}
	return min(now.Sub(since), now.Sub(f.answeredAt)) >= max(control.LongWait, 2*f.slowest)
}

// Hindrances lists the functions whose messages are all skipped, which nothing else shows: no message waits, and there are no dead letters. The list quotes
// no error, because every role may see it.
func (p Progress) Hindrances(now time.Time) (list []control.Hindrance) {
	for fn, f := range p {
		if f.skipped < SkipsInARow || now.Sub(f.firstSkip) < control.LongWait || now.Sub(f.lastSkip) >= ReportSkipsFor {
			continue
		}
		list = append(list, control.Hindrance{
			Kind: control.HindranceSkipping, What: fmt.Sprintf("the latest messages for %s have all failed, and are skipped", fn), Since: TimeOrNil(f.firstSkip),
			Advice: "Correct the function; statefun-kafka functions shows its last error. To keep such messages, set onFailure to retry or dead-letter",
		})
	}
	slices.SortFunc(list, func(a, b control.Hindrance) int { return strings.Compare(a.What, b.What) })
	return list
}

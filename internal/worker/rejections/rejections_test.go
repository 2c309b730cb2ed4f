package rejections

import (
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/loopkit"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

type lab struct {
	*Handler
	k          *loopkit.Kit
	in         *task.Source
	handling   string
	evenIfMost bool
	waits      bool
	refused    []string
}

func newLab(t *testing.T, onFailure, handling string) *lab {
	k := loopkit.New(t)
	k.Module.Endpoints[0].OnFailure = onFailure
	k.Run(0)
	l := &lab{k: k, in: k.Read(0, "in"), handling: handling}
	l.Handler = &Handler{
		State: k.State, Dispatcher: k.Dispatcher, Failures: k.Failures, Records: loopkit.Counters("topic", "reason", "handling"), Log: k.Log,
		Handling: func(string) (module.InvalidHandling, bool) {
			return module.InvalidHandling{Type: l.handling}, l.evenIfMost
		},
		ClientWaits: func(protocol.Address) bool { return l.waits },
		DeadLetter:  func(_ int32, m task.Dropped, why error) { l.refused = append(l.refused, m.Target.ID+": "+why.Error()) },
	}
	return l
}

// reject calls the messages of an address invalid, and says what has become of them.
func (l *lab) reject(q *task.Queue) string {
	err, id, letters := error(&invoker.Error{Kind: invoker.KindInvalidMessage, Reason: "bad"}), q.ID, l.k.DeadLetters
	l.Invalid(l.k.Answered(q, err), AsInvalid(err))
	switch {
	case l.k.Waiting(id) > 0:
		return "kept"
	case l.k.DeadLetters > letters:
		return "dead letter"
	}
	return "skipped"
}

// request delivers the message of a web client.
func (l *lab) request(t *testing.T, id string) (*task.Queue, protocol.Address) {
	a := protocol.Address{Type: protocol.TypeName{Namespace: protocol.HTTPNamespace, Name: "r"}, ID: id}
	r := &web.Request{Address: a, Status: web.Open, Until: l.State.Now().Add(time.Hour), Keep: time.Minute}
	message := protocol.Envelope{Target: loopkit.At(id), Invocation: protocol.AppendInvocation(nil, &a, protocol.AppendTypedValue(nil, "test/v", nil))}
	if _, err := l.k.View.Task(0).BeginWeb(r, message, web.Stored{}, l.State.Now()); err != nil {
		t.Fatal(err)
	}
	return l.k.Ready[len(l.k.Ready)-1], a
}

func TestABatchIsHalvedBeforeAnyMessageIsGivenUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, module.FailureSkip, module.InvalidSkip)
		l.k.Record(l.in, "a")
		loopkit.Expect(t, "a batch of two", []any{l.reject(l.k.Record(l.in, "a")), l.k.Waiting("a")}, "[kept 2]")
		loopkit.Expect(t, "another failure is invalid", AsInvalid(&invoker.Error{Kind: invoker.KindStatus}) != nil, false)
	})
}

func TestAnInvalidRecordFollowsItsTopicAndNotOnFailure(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for handling, want := range map[string]string{
			module.InvalidSkip: "[skipped false]", module.InvalidDeadLetter: "[dead letter false]", module.InvalidFail: "[kept true]",
		} {
			l := newLab(t, module.FailureRetry, handling)
			loopkit.Expect(t, "the record, and whether the worker ends, with "+handling, []any{l.reject(l.k.Record(l.in, "a")), l.State.Err() != nil}, want)
			loopkit.Expect(t, "the count", loopkit.Value(l.Records.WithLabelValues("in", invoker.KindInvalidMessage, handling)), 1)
		}
	})
}

func TestAnInvalidMessageOfAFunctionFollowsOnFailure(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for policy, want := range map[string]string{module.FailureRetry: "kept", module.FailureSkip: "skipped", module.FailureDeadLetter: "dead letter"} {
			l := newLab(t, policy, module.InvalidFail)
			loopkit.Expect(t, "with "+policy, l.reject(l.k.Deliver(0, "a")), want)
		}
	})
}

func TestTheMessageOfAWebClientNeverBlocksAndNeverVanishesUnheard(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for waits, want := range map[bool]string{true: "skipped", false: "dead letter"} {
			l := newLab(t, module.FailureRetry, module.InvalidFail)
			l.waits = waits
			q, _ := l.request(t, "a")
			loopkit.Expect(t, fmt.Sprint("with a client that waits: ", waits), l.reject(q), want)
		}
	})
}

func TestMessagesWaitOnceMostAreInvalidAndValidOnesPayForMore(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, topic := range []string{"in", ""} {
			l, n := newLab(t, module.FailureSkip, module.InvalidSkip), 0
			next := func() *task.Queue {
				if n++; topic == "" {
					return l.k.Deliver(0, fmt.Sprint(n))
				}
				return l.k.Record(l.in, fmt.Sprint(n))
			}
			for range failures.InvalidInARow {
				loopkit.Expect(t, "within the budget", l.reject(next()), "skipped")
			}
			loopkit.Expect(t, "beyond the budget", []any{l.reject(next()), l.reject(next()), l.k.Said("most messages are invalid"), len(l.Hindrances())}, "[kept kept 1 1]")
			l.Accepted(&l.k.Answered(next(), nil).Call.Call)
			loopkit.Expect(t, "after one valid message", []string{l.reject(next()), l.reject(next())}, "[skipped kept]")
			l.evenIfMost = true
			loopkit.Expect(t, "evenIfMost holds for records only", l.reject(next()) == "skipped", topic != "")
		}
	})
}

func TestARefusalThatNobodyHearsIsGivenUpAsOnFailureSays(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			policy, key string
			waits       bool
			want        string
		}{
			{module.FailureRetry, refusedKey, false, "[[a: no] 0]"},
			{module.FailureSkip, refusedKey, false, "[[] 1]"},
			{module.FailureRetry, refusedKey, true, "[[] 0]"},
			{module.FailureRetry, refusedKey + "-not", false, "[[] 0]"},
		} {
			l := newLab(t, c.policy, module.InvalidFail)
			l.waits = c.waits
			q, request := l.request(t, "a")
			call, other := l.k.Answered(q, nil), request
			other.Type.Name = "earlier"
			answer := protocol.AppendIngressInvocation(nil, "test/v", nil, protocol.KafkaHeader{Key: c.key, Value: []byte("no")})
			call.Effects.Messages = []protocol.Envelope{{Target: loopkit.At("b"), Invocation: answer}, {Target: other, Invocation: answer}, {Target: request, Invocation: answer}}
			l.KeepUntaken(call)
			loopkit.Expect(t, fmt.Sprintf("dead letters and skips with %+v", c), []any{l.refused, l.k.Skips}, c.want)
		}
	})
}

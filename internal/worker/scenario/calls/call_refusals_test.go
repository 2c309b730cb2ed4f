package calls

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// refusingStarts answers bad messages as a workflow answers a second start.
func refusingStarts(_ context.Context, call *lab.Call, r *lab.Reply) error {
	for i, argument := range call.Arguments {
		to, _ := lab.WebCaller(call.Callers[i])
		if bytes.Contains(argument, []byte("late")) {
			time.Sleep(3 * time.Second)
		}
		if !saysBad(argument) {
			r.Send(to, workflow.RefusedHeader) // only metadata makes a refusal
			continue
		}
		refusal := protocol.AppendIngressInvocation(nil, "statefun.http/Answer", []byte(`{"status": 409, "text": "no"}`),
			protocol.KafkaHeader{Key: workflow.RefusedHeader, Value: []byte("another start")})
		_, answer, err := protocol.ParseInvocation(refusal)
		if err != nil {
			return err
		}
		r.SendRaw(to, answer)
	}
	return nil
}

func TestARefusalBecomesADeadLetterUnlessItsClientWaits(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := lab.New(t, lab.Setting{Module: lab.WebModule}, refusingStarts)
		l.Up()
		l.Gets(l.Asks("POST", "/test/f/a", `"bad"`), 409, "no")
		l.Gets(l.Asks("POST", "/test/f/a", `"good"`, "Prefer", "respond-async"), 0, "")
		l.Gets(l.Asks("POST", "/test/f/a", `"bad"`, "Prefer", "wait=1"), 409, "no")
		has(l, 0, 0, 0)

		l.Gets(l.Asks("POST", "/test/quiet/a", `"bad"`), 204, "")
		l.Gets(l.Asks("POST", "/test/f/a", `"bad, late"`, "Prefer", "respond-async", "Idempotency-Key", "1"), 202, "")
		has(l, 0, 2, 0)
		l.Gets(l.Asks("POST", "/test/f/a", `"bad, late"`, "Idempotency-Key", "1"), 409, "no")
		has(l, 0, 2, 0)
	})
}

func TestAnAsynchronousClientGetsEitherItsRefusalOrADeadLetter(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := lab.New(t, lab.Setting{Module: lab.WebModule}, refusingStarts)
		l.Up()
		unheard := 0
		for range 20 {
			if l.Gets(l.Asks("POST", "/test/f/a", `"bad"`, "Prefer", "respond-async"), 0, "").Status != 409 {
				unheard++
			}
		}
		has(l, 0, unheard, 0)
	})
}

func TestAMessageThatAWorkflowGivesBackBecomesADeadLetterAndIsNotDelivered(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		givesBack := func(_ context.Context, call *lab.Call, r *lab.Reply) error {
			for _, caller := range call.Callers {
				to, isWeb := lab.WebCaller(caller)
				if !isWeb {
					t.Error("the message is delivered")
					continue
				}
				_, untaken, err := protocol.ParseInvocation(protocol.AppendIngressInvocation(nil, "shop/Paid", []byte("{}"),
					protocol.KafkaHeader{Key: workflow.UntakenHeader, Value: []byte("its run has ended")}))
				if err != nil {
					return err
				}
				r.SendRaw(call.Target, untaken)
				r.DelayRaw(call.Target, untaken, 1)
				r.Send(to, "taken")
			}
			return nil
		}
		l := lab.New(t, lab.Setting{Module: lab.WebModule}, givesBack)
		l.Up()
		l.Gets(l.Asks("POST", "/test/f/a", `"paid"`), 0, "")
		l.Gets(l.Asks("POST", "/test/f/a", `"paid"`), 0, "")
		has(l, 0, 4, 0)
	})
}

package web

import (
	"strconv"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/rows"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memstore"
)

var now = time.Unix(1000, 0)

func newRequests() *Requests {
	overlay := &rows.Overlay{Store: &memstore.Store{}}
	return New(overlay, states.New(overlay, &states.Limits{}, states.Config{}), nil)
}

func openRequest(name string, at time.Time) *Request {
	a := protocol.Address{Type: protocol.TypeName{Namespace: protocol.HTTPNamespace, Name: name}, ID: "c-7"}
	return &Request{Address: a, Status: Open, Until: at.Add(time.Hour), Keep: time.Minute}
}

func TestOnlyAnOpenRequestTakesAnAnswer(t *testing.T) {
	rs, r := newRequests(), openRequest("r", now)
	message := protocol.Envelope{Target: protocol.Address{ID: r.Address.ID}, Invocation: protocol.AppendInvocation(nil, &r.Address, nil)}
	answer := func(text string) func() {
		e := protocol.Envelope{Target: r.Address, Invocation: protocol.AppendIngressInvocation(nil, "t/text", []byte(text))}
		return func() { rs.Answer(e, now.UnixMilli()) }
	}
	giveUp, replay := func() { rs.GiveUp(&message, now) }, func() { rs.Reopen(message.Target, message.Invocation, now.UnixMilli()) }
	rs.Put(r)
	for i, step := range []struct {
		do     func()
		status Status
		value  string
	}{
		{giveUp, GivenUp, ""}, {answer("late"), GivenUp, ""}, {replay, Open, ""},
		{answer("first"), Answered, "first"}, {answer("second"), Answered, "first"}, {giveUp, Answered, "first"}, {replay, Answered, "first"},
	} {
		step.do()
		if got, err := rs.Get(r.Address, Stored{}, now); err != nil || got.Status != step.status || string(got.Value) != step.value {
			t.Errorf("after step %d the request is %+v, %v", i, got, err)
		}
	}
	rs.Sweep(r.Address, rows.ExpiryKey(r.Address, stateName))
	if cut := rs.rows.Cut(); len(cut) != 2 || cut[0].Value != nil || cut[1].Value != nil {
		t.Errorf("the sweep has left %q", cut)
	}
}

// A number may come again when its time is over, before the row is swept.
func TestARequestThatBeginsAgainIsTheNewOne(t *testing.T) {
	rs, later := newRequests(), now.Add(2*time.Hour)
	for i := range openInMemory {
		rs.Put(openRequest(strconv.Itoa(i), now))
	}
	r := openRequest("0", later)
	if old, err := rs.Get(r.Address, Stored{}, later); old != nil || err != nil {
		t.Errorf("the old one is still there: %+v, %v", old, err)
	}
	rs.Put(r)
	if got, err := rs.Get(r.Address, Stored{}, later); got != r || err != nil {
		t.Errorf("the request is %+v, %v", got, err)
	}
}

func TestARowThatIsCutOffIsRefused(t *testing.T) {
	r := openRequest("r", now)
	for size := range headerBytes + 1 {
		if _, err := Parse(r.Address, state.AppendValue(nil, state.Value{Bytes: r.append(nil)[:size]})); err == nil {
			t.Errorf("a row of %d bytes is read", size)
		}
	}
}

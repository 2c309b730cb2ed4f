package task

import (
	"errors"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task/web"
)

// webWorld is a task with what it has told of requests of web clients.
type webWorld struct {
	*world
	t    *testing.T
	told []*web.Request
	errs []error
}

var account = protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "account"}, ID: "c-7"}

func newWeb(t *testing.T) *webWorld {
	t.Helper()
	w := &webWorld{world: newWorld(), t: t}
	w.restart()
	return w
}

// restart gives the partition a new task, as after an abort or a take-over.
func (w *webWorld) restart() {
	w.t.Helper()
	if err := w.start(); err != nil {
		w.t.Fatal(err)
	}
	w.task.Web.Changed = func(r *web.Request, err error) {
		if err != nil {
			w.errs = append(w.errs, err)
			return
		}
		w.told = append(w.told, r)
	}
}

func (w *webWorld) commit() {
	w.t.Helper()
	if err := w.disk.apply(w.task.Cut("w/2", w.now).Rows); err != nil {
		w.t.Fatal(err)
	}
	w.task.Committed()
}

func request(name string) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: protocol.HTTPNamespace, Name: name}, ID: account.ID}
}

// begin takes a request in, and gives the one that is there already.
func (w *webWorld) begin(name string) *web.Request {
	w.t.Helper()
	a := request(name)
	r := &web.Request{Address: a, Status: web.Open, Until: w.now.Add(time.Hour), Keep: time.Minute, Sender: [16]byte{1}, Content: [32]byte{2}}
	message := protocol.Envelope{Target: account, Invocation: protocol.AppendInvocation(nil, &a, protocol.AppendTypedValue(nil, "shop/Pay", []byte("5")))}
	before, err := w.task.BeginWeb(r, message, web.Stored{}, w.now)
	if err != nil {
		w.t.Fatal(err)
	}
	return before
}

func answerTo(name, value string) protocol.Envelope {
	return protocol.Envelope{Target: request(name), Invocation: protocol.AppendInvocation(nil, &account, protocol.AppendTypedValue(nil, "shop/Paid", []byte(value)))}
}

// is checks how a request stands, and that it has no queue.
func (w *webWorld) is(name string, status web.Status, value string) {
	w.t.Helper()
	r, err := w.task.Web.Get(request(name), web.Stored{}, w.now)
	switch {
	case err != nil:
		w.t.Fatal(err)
	case status == 0 && r == nil:
	case r == nil:
		w.t.Fatalf("there is no request %s", name)
	case r.Status != status || string(r.Value) != value:
		w.t.Errorf("request %s has status %d and the answer %q, want %d, %q", name, r.Status, r.Value, status, value)
	case r.Sender != [16]byte{1} || r.Content != [32]byte{2} || r.Address != request(name):
		w.t.Errorf("request %s has changed: %+v", name, r)
	}
	if w.task.Status(request(name)).Messages > 0 {
		w.t.Errorf("an answer to %s waits in a queue", name)
	}
}

func TestTheFirstAnswerOfAWebRequestCounts(t *testing.T) {
	w := newWeb(t)
	if w.begin("r") != nil || w.task.Status(account).Messages != 1 {
		t.Fatal("the message of a new request did not arrive")
	}
	w.is("r", web.Open, "")
	if w.task.Web.IsCommitted(request("r")) {
		t.Error("it counts as committed before the commit")
	}
	w.commit()
	if !w.task.Web.IsCommitted(request("r")) {
		t.Error("it does not count as committed after the commit")
	}
	if before := w.begin("r"); before == nil || before.Status != web.Open || w.task.Status(account).Messages != 1 {
		t.Errorf("the same request again: %+v", before)
	}
	w.restart() // what is open has to be known then too
	w.task.Deliver(answerTo("r", "first"), w.now.UnixMilli())
	w.task.Deliver(answerTo("r", "second"), w.now.UnixMilli())
	w.is("r", web.Answered, "first")
	w.commit()
	w.restart()
	w.task.Deliver(answerTo("r", "third"), w.now.UnixMilli())
	w.is("r", web.Answered, "first")
	if before := w.begin("r"); before == nil || before.Type != "shop/Paid" {
		t.Errorf("the same request after its answer: %+v", before)
	}
	if len(w.told) != 2 || w.told[0].Status != web.Open || w.told[1].Status != web.Answered || len(w.errs) > 0 {
		t.Errorf("told of %+v, %v", w.told, w.errs)
	}
}

// An answer from another worker comes through the mailbox, perhaps again after a take-over. Its record must not hold the position.
func TestAnAnswerOfAnotherPartitionEndsItsRecord(t *testing.T) {
	w := newWeb(t)
	s := NewSource("mailbox", 0, [16]byte{1}, state.Progress{})
	w.task.Begin(s)
	w.begin("r")
	w.task.Arrive(s, 0, []protocol.Envelope{answerTo("r", "yes")}, w.now.UnixMilli())
	w.task.Arrive(s, 1, []protocol.Envelope{answerTo("gone", "yes")}, w.now.UnixMilli())
	w.is("r", web.Answered, "yes")
	w.is("gone", 0, "")
	w.commit()
	if s.Written() != 2 {
		t.Errorf("the mailbox is done up to %d, want 2", s.Written())
	}
}

func TestAWebRequestWhoseMessageIsGivenUpEnds(t *testing.T) {
	w := newWeb(t)
	w.begin("r")
	skipped, err := w.task.Skip(account, w.now)
	if err != nil || len(skipped) != 1 {
		t.Fatal(skipped, err)
	}
	w.task.Web.GiveUp(&skipped[0].Envelope, w.now)
	w.is("r", web.GivenUp, "")
	other := protocol.Envelope{Target: account, Invocation: protocol.AppendIngressInvocation(nil, "shop/Pay", nil)}
	w.task.Web.GiveUp(&other, w.now)
	w.task.Deliver(answerTo("r", "late"), w.now.UnixMilli())
	w.is("r", web.GivenUp, "")
}

func TestAReplayedMessageOpensItsWebRequestAgain(t *testing.T) {
	for _, way := range []string{"inside the worker", "through the mailbox"} {
		w := newWeb(t)
		w.begin("r")
		skipped, err := w.task.Skip(account, w.now)
		if err != nil || len(skipped) != 1 {
			t.Fatal(skipped, err)
		}
		w.task.Web.Refuse(request("r"), "cents is missing", w.now)
		w.commit()
		w.restart()
		if way == "inside the worker" {
			w.task.Deliver(skipped[0].Envelope, w.now.UnixMilli())
		} else {
			s := NewSource("mailbox", 0, [16]byte{1}, state.Progress{})
			w.task.Begin(s)
			w.task.Arrive(s, 0, []protocol.Envelope{skipped[0].Envelope}, w.now.UnixMilli())
		}
		w.now = w.now.Add(time.Hour) // longer than an answer is kept
		w.is("r", web.Open, "")
		w.task.Deliver(answerTo("r", "paid"), w.now.UnixMilli())
		w.task.Deliver(skipped[0].Envelope, w.now.UnixMilli())
		w.is("r", web.Answered, "paid")
	}
}

// A rescale and a backup make a pending row of a replayed message in the mailbox.
func TestAReplayedMessageInAPendingRowOpensItsWebRequestAgain(t *testing.T) {
	for _, restored := range []int{0, 1} { // it is read at the restore, or for its call
		w := newWeb(t)
		w.begin("r")
		skipped, err := w.task.Skip(account, w.now)
		if err != nil || len(skipped) != 1 {
			t.Fatal(skipped, err)
		}
		w.task.Web.GiveUp(&skipped[0].Envelope, w.now)
		w.commit()
		w.disk.put(pendingKey(account, 0), pendingRow(account, skipped[0].Invocation, nil, w.now.UnixMilli()))
		w.limits.restored = restored
		w.restart()
		if call, err := w.task.Take(new(Call), w.task.Queues.queue(account), 1, 1<<20, w.now); call == nil || err != nil {
			t.Fatal(call, err)
		}
		w.is("r", web.Open, "")
		w.task.Deliver(answerTo("r", "paid"), w.now.UnixMilli())
		w.is("r", web.Answered, "paid")
	}
}

// No function declares these rows, so nothing else deletes them.
func TestWebRequestsExpire(t *testing.T) {
	w := newWeb(t)
	w.begin("answered")
	w.begin("open")
	w.task.Deliver(answerTo("answered", "yes"), w.now.UnixMilli())
	w.commit()
	rows := len(w.disk.rows)
	sweep := func(after time.Duration, left int) {
		t.Helper()
		w.now = w.now.Add(after)
		if end, err := w.task.States.Sweep(w.now); !end || err != nil {
			t.Fatal(end, err)
		}
		w.commit()
		if got := rows - len(w.disk.rows); got != left {
			t.Errorf("%d rows were deleted, want %d", got, left)
		}
	}
	sweep(time.Minute-time.Millisecond, 0)
	w.is("answered", web.Answered, "yes")
	w.now = w.now.Add(time.Millisecond)
	w.is("answered", 0, "") // also while its row is there
	sweep(0, 2)
	w.is("open", web.Open, "")
	sweep(time.Hour, 4)
	w.is("open", 0, "")
	if w.begin("open") != nil {
		t.Error("a request is still known after its time")
	}
}

func TestWhatIsReadBesideTheLoopIsNotReadAgain(t *testing.T) {
	w := newWeb(t)
	w.begin("r")
	w.commit()
	row := w.disk.rows[string(web.Key(request("r")))]
	w.restart()
	w.task.Rows.Store = blind{w.disk}
	if r, err := w.task.Web.Get(request("r"), web.Stored{Row: row, Read: true}, w.now); err != nil || r == nil || r.Status != web.Open {
		t.Errorf("%+v, %v", r, err)
	}
	if r, err := w.task.Web.Get(request("s"), web.Stored{Read: true}, w.now); err != nil || r != nil {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := w.task.Web.Get(request("s"), web.Stored{}, w.now); err == nil {
		t.Error("nobody has read the row")
	}
}

// blind is a disk that cannot be read.
type blind struct{ *disk }

func (blind) Get([]byte) ([]byte, error) { return nil, errors.New("the disk is away") }

func TestAWorkerStopsAtAWebRequestOfANewerVersion(t *testing.T) {
	w := newWeb(t)
	w.begin("r")
	w.commit()
	key := web.Key(request("r"))
	v, err := state.ParseValue(w.disk.rows[string(key)])
	if err != nil {
		t.Fatal(err)
	}
	v.Bytes[0]++
	w.disk.put(key, state.AppendValue(nil, v))
	w.restart()
	w.task.Deliver(answerTo("r", "yes"), w.now.UnixMilli())
	if len(w.errs) != 1 || !errors.Is(w.errs[0], protocol.ErrNewer) || len(w.told) != 1 {
		t.Errorf("errors %v, told of %d", w.errs, len(w.told))
	}
}

package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// unreadable is echo that fails over messages which begin with "bad".
func unreadable(ctx context.Context, call *callOf, r *reply) error {
	for _, a := range call.arguments {
		if strings.HasPrefix(string(a), "bad") {
			return errors.New("cannot read it")
		}
	}
	return echo(ctx, call, r)
}

// givingUp are the lines of moduleText that let messages go to the dead-letter topic at once.
var givingUp = []string{"http://localhost:1/", "http://localhost:1/\n  maxAttempts: 1\n  maxNumBatchRequests: 1\n  onFailure: dead-letter"}

// letters lists all dead letters, page by page.
func (l *lab) letters(q control.LetterQuery) (all []control.DeadLetter) {
	l.t.Helper()
	if q.Limit == 0 {
		q.Limit = 100
	}
	for {
		page, err := l.worker.Control().DeadLetters(context.Background(), q)
		if err != nil {
			l.t.Fatal(err)
		}
		all = append(all, page.Letters...)
		if q.After = page.Next; q.After == nil {
			return all
		}
	}
}

// letter waits for the only dead letter.
func (l *lab) letter() (only control.DeadLetter) {
	l.t.Helper()
	l.until("there is a dead letter", func() bool {
		all := l.letters(control.LetterQuery{})
		if len(all) > 1 {
			l.t.Fatalf("there are %d", len(all))
		}
		if len(all) == 1 {
			only = all[0]
		}
		return len(all) == 1
	})
	return only
}

func (l *lab) replay(at control.LetterPosition) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err := l.worker.Control().ReplayLetter(ctx, at, control.Change{Caller: "ann"})
	return err
}

// The place of an ingress record is known as long as its message waits: when the address lies in another partition than the record, when
// the worker is killed, and when another one goes on.
func TestADeadLetterKeepsItsOriginWhateverWayItsInputWent(t *testing.T) {
	virtual.Test(t, testADeadLetterKeepsItsOriginWhateverWayItsInputWent)
}

func testADeadLetterKeepsItsOriginWhateverWayItsInputWent(t *testing.T) {
	l := newLab(t, setting{module: replaced("http://localhost:1/", "http://localhost:1/\n  maxAttempts: 1")}, unreadable)
	l.up()
	here, there := idIn(0, 2, 0), idIn(1, 2, 0)
	want := map[string]control.Origin{}
	for _, id := range []string{here, there} {
		want[id] = control.Origin{Topic: "in", Partition: 0, Offset: l.put("in", 0, id, "bad")}
	}
	check := func(who *lab, when string) {
		t.Helper()
		for id, origin := range want {
			who.until(when+" "+id+" fails", func() bool { return who.address(id).Failure != nil })
			messages, err := who.worker.Control().Inputs(context.Background(), functionAt(id), 10)
			if err != nil || len(messages) != 1 || messages[0].Origin == nil || *messages[0].Origin != origin {
				t.Errorf("%s %s has %+v, %v", when, id, messages, err)
			}
		}
	}
	check(l, "at first")
	l.kill()
	l.up()
	check(l, "after a crash")
	other := l.beside("w2")
	l.kill()
	other.up()
	check(other, "on another worker")
	for id := range want {
		other.operator(id, control.Change{Action: control.ActionSkip, Abandon: true})
	}
	for _, letter := range other.letters(control.LetterQuery{}) {
		if letter.Origin == nil || *letter.Origin != want[letter.Key] {
			t.Errorf("the letter of %s is from %+v", letter.Key, letter.Origin)
		}
		if f := letter.Failures; f == nil || f.Attempts < 1 || !strings.Contains(f.FirstError, "cannot read it") {
			t.Errorf("the letter of %s failed so: %+v", letter.Key, f)
		}
	}
	if n := len(other.letters(control.LetterQuery{})); n != 2 {
		t.Errorf("%d letters", n)
	}
}

// A letter is replayed once, whoever asks again: after a crash, and on another worker. What it was lies behind what came meanwhile.
func TestADeadLetterIsReplayedOnce(t *testing.T) { virtual.Test(t, testADeadLetterIsReplayedOnce) }

func testADeadLetterIsReplayedOnce(t *testing.T) {
	l := newLab(t, setting{module: replaced(givingUp...)}, unreadable)
	l.up()
	at := l.put("in", 0, "K", "bad")
	l.put("in", 0, "K", "good")
	l.expect("K", "1:good")
	letter := l.letter()
	if letter.Function != "test/f" || letter.Key != "K" || string(letter.Value.Bytes) != "bad" || letter.Value.Type != "test/command" || letter.Treated != nil {
		t.Errorf("%+v", letter)
	}
	if f := letter.Failures; f == nil || f.Attempts != 1 || !strings.Contains(f.FirstError, "cannot read it") || f.LastError != f.FirstError {
		t.Errorf("it failed so: %+v", f)
	}
	dry, err := l.worker.Control().ReplayLetter(context.Background(), letter.LetterPosition, control.Change{DryRun: true})
	if err != nil || dry.Transaction != "" || !strings.Contains(dry.Done, "test/f/K") {
		t.Errorf("the dry run says %+v, %v", dry, err)
	}
	l.become(echo)
	if err := l.replay(letter.LetterPosition); err != nil {
		t.Fatal(err)
	}
	l.expect("K", "1:good", "2:bad")
	again := func(who *lab, when string) {
		t.Helper()
		if err := who.replay(letter.LetterPosition); !errors.Is(err, control.ErrConflict) || !strings.Contains(err.Error(), "ann") {
			t.Errorf("%s: %v", when, err)
		}
		if _, err := who.worker.Control().DropLetter(context.Background(), letter.LetterPosition, control.Change{}); !errors.Is(err, control.ErrConflict) {
			t.Errorf("dropped %s: %v", when, err)
		}
		if treated := who.letter().Treated; treated == nil || treated.Action != control.ActionReplayLetter || treated.By != "ann" {
			t.Errorf("%s it was treated: %+v", when, treated)
		}
	}
	again(l, "at once")
	if list, err := l.worker.Control().Addresses(t.Context(), control.AddressQuery{Limit: 10}); err != nil || len(list.Addresses) != 1 {
		t.Errorf("the addresses are %+v, %v", list.Addresses, err)
	}
	l.kill()
	l.up()
	again(l, "after a crash")
	other := l.beside("w2")
	l.kill()
	other.up()
	again(other, "on another worker")
	other.put("in", 0, "K", "last")
	other.expect("K", "1:good", "2:bad", "3:last")
	if got := other.audits(); !slices.Equal(got, []string{"replay-letter dead-letter/" + letter.LetterPosition.String()}) {
		t.Errorf("the audit topic has %v", got)
	}
	if letter.Origin == nil || letter.Origin.Offset != at {
		t.Errorf("its origin is %+v", letter.Origin)
	}
}

// A worker dies, or its transaction is aborted, while a letter is replayed. Whoever asks then learns whether it was, and may ask again.
func TestAReplayThatWasInterruptedIsMadeOnceOrNotAtAll(t *testing.T) {
	t.Parallel()
	freeze := func(at func(*network, kmsg.Key) chan struct{}) func(*lab) (reached chan struct{}) {
		return func(l *lab) chan struct{} { return at(l.network, kmsg.EndTxn) }
	}
	for name, c := range map[string]struct {
		interrupt func(*lab) (reached chan struct{}) // nil: the worker lives on
		made      bool
	}{
		"aborted": {func(l *lab) chan struct{} {
			l.cluster.ControlKey(int16(kmsg.TxnOffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) {
				return nil, errors.New("the connection breaks"), true
			})
			return nil
		}, false},
		"killed before the end": {freeze((*network).freezeBefore), false},
		"killed after the end":  {freeze((*network).freezeAfter), true},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := newLab(t, setting{module: replaced(givingUp...)}, unreadable)
			l.up()
			l.put("in", 0, "K", "bad")
			letter := l.letter()
			l.become(echo)
			l.operator("J", control.Change{Action: control.ActionPause}) // the audit topic is there from now on
			l.settled()
			reached, replayed := c.interrupt(l), make(chan error, 1)
			go func() { replayed <- l.replay(letter.LetterPosition) }()
			if reached != nil {
				<-reached
				l.kill()
			}
			err := <-replayed
			if reached != nil {
				l.up()
			}
			l.until("the worker works", func() bool { return l.worker.Ready() == nil })
			made := l.letter().Treated != nil
			if reached == nil && made != (err == nil) || reached != nil && (made != c.made || !errors.Is(err, control.ErrUnknown)) {
				t.Errorf("the answer was %v, and it was replayed: %v", err, made)
			}
			if err := l.replay(letter.LetterPosition); made != errors.Is(err, control.ErrConflict) || !made && err != nil {
				t.Errorf("it was replayed: %v, and then: %v", made, err)
			}
			l.expect("K", "1:bad")
			l.put("in", 0, "K", "last")
			l.expect("K", "1:bad", "2:last")
		})
	}
}

// A record that could not become a message is decoded as the module wants it today. It does not come into its topic again.
func TestAnInvalidRecordIsReplayedOnceTheModuleTakesIt(t *testing.T) {
	virtual.Test(t, testAnInvalidRecordIsReplayedOnceTheModuleTakesIt)
}

func testAnInvalidRecordIsReplayedOnceTheModuleTakesIt(t *testing.T) {
	elsewhere := []string{"targets: [test/f]", "targets: [other/f]"}
	l := newLab(t, setting{}, echo)
	well := l.module
	l.module = loadModule(t, replaced(elsewhere...))
	l.up()
	l.put("in", 0, "K", "a")
	letter := l.letter()
	if letter.Reason != ingress.UnknownTarget || letter.Key != "K" || letter.Function != "" || string(letter.Value.Bytes) != "a" {
		t.Errorf("%+v", letter)
	}
	if err := l.replay(letter.LetterPosition); !errors.Is(err, control.ErrInvalid) || !strings.Contains(err.Error(), "other/f") {
		t.Errorf("before the module is right: %v", err)
	}
	if err := l.stop(); err != nil {
		t.Fatal(err)
	}
	l.module = well
	l.up()
	if err := l.replay(letter.LetterPosition); err != nil {
		t.Fatal(err)
	}
	l.expect("K", "1:a")
	if n := len(l.read("in")); n != 1 {
		t.Errorf("topic in has %d records", n)
	}
}

// A letter that cannot be replayed says what to do, and can be dropped.
func TestALetterThatIsForNoFunctionIsRefusedWithAdvice(t *testing.T) {
	virtual.Test(t, testALetterThatIsForNoFunctionIsRefusedWithAdvice)
}

func testALetterThatIsForNoFunctionIsRefusedWithAdvice(t *testing.T) {
	l := newLab(t, setting{}, echo)
	l.up()
	header := func(name, value string) kgo.RecordHeader { return kgo.RecordHeader{Key: name, Value: []byte(value)} }
	ours := header(deadletter.HeaderApplication, "app")
	for i, c := range []struct {
		headers []kgo.RecordHeader
		says    string
		want    error
	}{
		{[]kgo.RecordHeader{ours, header(deadletter.HeaderEgress, "test/alarms")}, "test/alarms", control.ErrInvalid},
		{[]kgo.RecordHeader{ours, header(deadletter.HeaderAddress, "gone/f/K")}, "gone/f", control.ErrInvalid},
		{[]kgo.RecordHeader{ours, header(deadletter.HeaderAddress, "test/f/K"), header(deadletter.HeaderValueBytes, "9000000")}, "9000000 bytes", control.ErrInvalid},
		{[]kgo.RecordHeader{ours, header(deadletter.HeaderTopic, "old"), header(deadletter.HeaderPartition, "0"), header(deadletter.HeaderOffset, "1")}, "topic old", control.ErrInvalid},
		{[]kgo.RecordHeader{ours}, "which topic", control.ErrInvalid},
		{[]kgo.RecordHeader{header(deadletter.HeaderApplication, "another")}, "no dead letter", control.ErrNotFound},
	} {
		r := &kgo.Record{Topic: "app-dead-letter", Key: []byte("K"), Value: []byte("v"), Headers: c.headers}
		if err := l.manual.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		at := control.LetterPosition{Offset: r.Offset}
		if err := l.replay(at); !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.says) {
			t.Errorf("letter %d: %v", i, err)
		}
		if _, err := l.worker.Control().DropLetter(t.Context(), at, control.Change{Caller: "ann"}); (err == nil) != (c.want == control.ErrInvalid) {
			t.Errorf("letter %d is dropped: %v", i, err)
		}
	}
	for _, at := range []control.LetterPosition{{Partition: 7}, {Partition: -1}, {Offset: 99}, {Offset: -1}} {
		if err := l.replay(at); !errors.Is(err, control.ErrNotFound) {
			t.Errorf("letter %s: %v", at, err)
		}
	}
	for _, letter := range l.letters(control.LetterQuery{}) {
		if letter.Treated == nil || letter.Treated.Action != control.ActionDropLetter {
			t.Errorf("%+v was treated: %+v", letter, letter.Treated)
		}
	}
}

// Pages of any size have all letters together, each once, in their order, and no more than was asked for.
func TestDeadLettersAreListedPageByPage(t *testing.T) {
	virtual.Test(t, testDeadLettersAreListedPageByPage)
}

func testDeadLettersAreListedPageByPage(t *testing.T) {
	const count = 300
	l := newLab(t, setting{module: replaced(givingUp...), topics: []string{"app-dead-letter"}}, unreadable) // with two partitions
	l.up()
	l.putMany("in", 0, count/3, func(i int) (string, string) { return fmt.Sprint("id", i), "bad" })
	l.reaches(count/3, "dead letters", func() int { return len(l.read("app-dead-letter")) })
	third := time.Now().Truncate(time.Millisecond).Add(time.Millisecond) // as records tell time
	time.Sleep(time.Until(third))
	l.putMany("in", 0, count-count/3, func(i int) (string, string) { return fmt.Sprint("id", count/3+i), "bad" })
	l.reaches(count, "dead letters", func() int { return len(l.read("app-dead-letter")) })
	for _, q := range []control.LetterQuery{{Limit: 7}, {Limit: 7, Oldest: true}, {Limit: 1000}, {Limit: 50, Prefix: "id1", Function: functionAt("").Type}} {
		all := l.letters(q)
		want := count
		if q.Prefix != "" {
			want = 111
		}
		if len(all) != want {
			t.Errorf("%+v: %d letters, want %d", q, len(all), want)
		}
		if !slices.IsSortedFunc(all, func(a, b control.DeadLetter) int {
			if q.Oldest {
				return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
			}
			return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(b.Offset, a.Offset))
		}) {
			t.Errorf("%+v: they are out of order", q)
		}
	}
	before, after := l.letters(control.LetterQuery{To: third}), l.letters(control.LetterQuery{From: third})
	if len(before) != count/3 || len(after) != count-count/3 {
		t.Errorf("%d letters are from before a time and %d from after it", len(before), len(after))
	}
	for _, q := range []control.LetterQuery{{Reason: "overflow"}, {Function: protocol.TypeName{Namespace: "test", Name: "g"}}, {Prefix: "x"}} {
		if none := l.letters(q); len(none) > 0 {
			t.Errorf("%+v finds %d", q, len(none))
		}
	}
}

// Of several who ask at the same time one is told that the letter is replayed, and the others wait until that is true.
func TestOfSeveralReplaysAtOnceOneIsMade(t *testing.T) {
	virtual.Test(t, testOfSeveralReplaysAtOnceOneIsMade)
}

func testOfSeveralReplaysAtOnceOneIsMade(t *testing.T) {
	l := newLab(t, setting{module: replaced(givingUp...)}, unreadable)
	l.up()
	l.put("in", 0, "K", "bad")
	letter := l.letter()
	l.become(echo)
	const callers = 5
	answers := make(chan error, callers)
	for range callers {
		go func() { answers <- l.replay(letter.LetterPosition) }()
	}
	made := 0
	for range callers {
		switch err := <-answers; {
		case err == nil:
			made++
		case !errors.Is(err, control.ErrConflict):
			t.Error(err)
		}
	}
	if made != 1 {
		t.Errorf("%d were made", made)
	}
	l.put("in", 0, "K", "last")
	l.expect("K", "1:bad", "2:last")
}

package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
)

// poison is a message over which its function fails until it is repaired. The operator skips it, and then replays its letter or drops
// that, whichever comes first.
type poison struct {
	id      string
	address int
	skipped bool                    // he was told so
	letter  *control.LetterPosition // once he has seen it
	treated control.Action          // what he was told to be done to the letter; empty: nothing
}

var errPoison = errors.New("the function cannot read this input")

// isPoison tells the ids of such messages from those that they lead to.
func isPoison(id string) bool { return strings.HasPrefix(id, "p") && !strings.Contains(id, ".") }

// poisoned reports whether the function fails over a call.
func (s *sim) poisoned(call *lab.Call) bool {
	for _, argument := range call.Arguments {
		if _, repaired := s.operator.repaired.Load(string(argument)); !repaired && isPoison(string(argument)) {
			return true
		}
	}
	return false
}

// loadPoison produces such a message.
func (s *sim) loadPoison() {
	o, a := &s.operator, s.rng.IntN(simAddresses)
	p := &poison{id: fmt.Sprint("p", len(o.poisons)), address: a}
	r := &kgo.Record{Topic: "in", Partition: router.Partition(address(a), simPartitions), Key: []byte(address(a)), Value: []byte(p.id)}
	if err := s.producer().ProduceSync(context.Background(), r).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
	o.poisons = append(o.poisons, p)
}

// poisonsAtOnce is how many of them the operator has in hand.
const poisonsAtOnce = 4

func (s *sim) openPoisons() (open []*poison) {
	for _, p := range s.operator.poisons {
		if p.treated == "" {
			open = append(open, p)
		}
	}
	return open
}

// treatPoisons does the next thing about some of these messages.
func (s *sim) treatPoisons() {
	open := s.openPoisons()
	if len(open) < poisonsAtOnce {
		s.loadPoison()
	}
	for _, i := range s.rng.Perm(len(open))[:min(len(open), 2)] {
		s.proceed(open[i], operatorPatience)
	}
}

// proceed does the next thing about a message: it is skipped, then its letter is looked for, then that is treated.
func (s *sim) proceed(p *poison, patience time.Duration) {
	if p.letter == nil {
		if l := s.letterOf(p, patience); l != nil {
			p.letter = &l.LetterPosition
		} else if !p.skipped {
			s.skipPoison(p, patience)
			return
		}
	}
	if p.letter != nil {
		s.operator.repaired.Store(p.id, true)
		s.treatLetter(p, patience)
	}
}

// skipPoison skips the first message of an address if it is this one. He is impatient and asks twice: the second time must not skip
// what comes behind it, which would be lost.
func (s *sim) skipPoison(p *poison, patience time.Duration) {
	for _, process := range s.processes {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		messages, err := process.worker.Control().Inputs(ctx, lab.FunctionAt(address(p.address)), 1)
		cancel()
		if err != nil || len(messages) == 0 {
			continue
		}
		if string(messages[0].Value.Bytes) != p.id { // what is before it is in the failing call too
			_, _ = s.orderOf(p.address, control.Change{Action: control.ActionRetry}, patience)
			return
		}
		for range 2 {
			_, err := s.orderOf(p.address, control.Change{Action: control.ActionSkip, Match: messages[0].ETag, Abandon: s.rng.IntN(2) == 0}, patience)
			switch {
			case err == nil && p.skipped:
				s.t.Errorf("input %s was skipped twice", p.id)
			case err == nil:
				p.skipped = true
				s.tally["inputs skipped by an operator"]++
			}
		}
		return
	}
}

// letterOf is the letter of a message, nil if there is none or nobody tells.
func (s *sim) letterOf(p *poison, patience time.Duration) (found *control.DeadLetter) {
	for _, process := range s.processes {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		page, err := process.worker.Control().DeadLetters(ctx, control.LetterQuery{Function: lab.FunctionAt("").Type, Prefix: address(p.address), Limit: 1000})
		cancel()
		if err != nil {
			continue
		}
		for i := range page.Letters {
			l := &page.Letters[i]
			if string(l.Value.Bytes) == p.id && (found == nil || l.Treated != nil) { // a worker that has lost the partition may not know it yet
				found = l
			}
		}
	}
	return found
}

// treatLetter lets two operators treat a letter at the same time, each in his way. It is treated once.
func (s *sim) treatLetter(p *poison, patience time.Duration) {
	var mu sync.Mutex
	var both sync.WaitGroup
	refused := false
	for range 2 {
		action := control.ActionReplayLetter
		if s.rng.IntN(4) == 0 {
			action = control.ActionDropLetter
		}
		both.Go(func() {
			err := s.orderLetter(*p.letter, action, patience)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil && p.treated != "":
				s.t.Errorf("the letter of input %s was treated twice: %s, %s", p.id, p.treated, action)
			case err == nil:
				p.treated = action
				s.tally["dead letters: "+string(action)]++
			case errors.Is(err, control.ErrUnknown):
				s.tally["dead letters of which nobody knows what was done"]++
			case errors.Is(err, control.ErrConflict):
				refused = true
			}
		})
	}
	both.Wait()
	if refused && p.treated == "" { // it was done before, by an order whose end nobody had told
		if l := s.letterOf(p, patience); l != nil && l.Treated != nil {
			p.treated = l.Treated.Action
		}
	}
}

// orderLetter asks the worker that answers for a letter.
func (s *sim) orderLetter(at control.LetterPosition, action control.Action, patience time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, p := range s.processes {
		treat := p.worker.Control().ReplayLetter
		if action == control.ActionDropLetter {
			treat = p.worker.Control().DropLetter
		}
		_, err = treat(ctx, at, control.Change{Caller: "operator"})
		if !errors.Is(err, control.ErrNotOwned) && !errors.Is(err, control.ErrRestoring) && !errors.Is(err, control.ErrNotRunning) {
			return err
		}
	}
	return err
}

// treatAll does everything about all these messages that is left to do. Those that were replayed are messages as any from now on.
// The operator takes them in turns: an earlier one may be held behind a timer that waits for the address of a later one.
func (s *sim) treatAll() {
	until := time.Now().Add(simSettle)
	for open := s.openPoisons(); len(open) > 0; open = s.openPoisons() {
		for _, p := range open {
			if time.Now().After(until) {
				s.t.Fatalf("input %s of address %d cannot be treated: %+v", p.id, p.address, p)
			}
			s.proceed(p, time.Second)
			s.tend()
			time.Sleep(5 * time.Millisecond) // when the address fails again nothing tells
		}
	}
	for _, p := range s.operator.poisons {
		if p.treated == control.ActionReplayLetter {
			s.expect(p.id, p.address)
		}
	}
}

// checkLetters: every message that was skipped is there once, and what the operator was told of it is what is told of it now.
func (s *sim) checkLetters(letters []deadletter.Letter) {
	count := map[string]int{}
	for i := range letters {
		_, argument, err := protocol.ParseInvocation(letters[i].Record.Value)
		if err != nil {
			s.t.Errorf("dead letter %d: %v", letters[i].Record.Offset, err)
			continue
		}
		_, _, value, err := protocol.ParseTypedValue(argument)
		if err != nil || letters[i].Reason != "skipped" {
			s.t.Errorf("dead letter %d of %q is %s: %s, %v", letters[i].Record.Offset, value, letters[i].Reason, letters[i].Detail, err)
		}
		count[string(value)]++
	}
	for _, p := range s.operator.poisons {
		if count[p.id] != 1 {
			s.t.Errorf("input %s was skipped, and there are %d letters of it", p.id, count[p.id])
		}
		delete(count, p.id)
	}
	for id := range count {
		s.t.Errorf("input %s is a dead letter, and nobody has skipped it", id)
	}
}

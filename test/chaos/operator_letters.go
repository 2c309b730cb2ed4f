package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
)

// poison is a message over which its function fails until it is repaired. The operator skips it, and then replays its dead letter or
// drops that, whichever comes first.
type poison struct {
	id, address string
	skipped     bool                    // he was told so
	letter      *control.LetterPosition // once he has seen it
	treated     control.Action          // what was done to the letter; empty: nothing that he knows of
}

func (p *poison) String() string { return fmt.Sprintf("%+v", *p) }

// repairedIn tells which poisonous commands the functions of a run can process by now: a file says so, for all its processes.
func repairedIn(dir string) func(id string) bool {
	return func(id string) bool {
		_, err := os.Stat(filepath.Join(dir, "repaired-"+id))
		return err == nil
	}
}

func (o *operator) repair(p *poison) {
	o.run.check(os.WriteFile(filepath.Join(o.run.dir, "repaired-"+p.id), nil, 0o644))
}

// poisonsAtOnce is how many such messages he has in hand.
const poisonsAtOnce = 3

// treatPoisons does the next thing about one of them, or sends another.
func (o *operator) treatPoisons(ctx context.Context) {
	var open []*poison
	for _, p := range o.poisons {
		if p.treated == "" {
			open = append(open, p)
		}
	}
	if len(open) < poisonsAtOnce {
		o.produce(ctx)
	}
	if len(open) > 0 {
		o.proceed(ctx, open[o.random.IntN(len(open))])
	}
}

// produce puts such a message into an ingress topic.
func (o *operator) produce(ctx context.Context) {
	p := &poison{id: fmt.Sprint("poison", o.n), address: o.own()}
	c := load.Command{ID: p.id, Sender: "operator/" + p.id, SenderSeq: 1, Poison: true}
	for _, in := range o.run.ingresses {
		if in.Topic != o.run.topic(operatorTopic) {
			continue
		}
		_, id, _ := strings.Cut(p.address, "/")
		r := &kgo.Record{Topic: in.Topic, Partition: router.Partition(id, in.Partitions), Key: []byte(id), Value: c.Encode()}
		o.run.check(o.run.cluster.client.ProduceSync(ctx, r).FirstErr())
	}
	o.poisons = append(o.poisons, p)
}

// allTreated does the next thing about each of them, and reports whether nothing is left to do.
func (o *operator) allTreated(ctx context.Context) bool {
	all := true
	for _, p := range o.poisons {
		if p.treated == "" {
			o.proceed(ctx, p)
			all = all && p.treated != ""
		}
	}
	return all
}

// proceed does the next thing about a message: it is skipped, then its letter is looked for, then that is treated.
func (o *operator) proceed(ctx context.Context, p *poison) {
	if p.letter == nil {
		if l := o.letterOf(ctx, p); l != nil {
			p.letter = &l.LetterPosition
			o.repair(p)
		} else if !p.skipped {
			o.skip(ctx, p)
		}
	}
	if p.letter != nil {
		o.treat(ctx, p)
	}
}

// skip skips the first message of an address if it is this one. He is impatient and asks twice: the second time must not skip what comes
// behind it.
func (o *operator) skip(ctx context.Context, p *poison) {
	var waiting struct {
		Inputs []control.Input `json:"inputs"`
	}
	if o.ask(ctx, http.MethodGet, pathOf(p.address)+"/inputs?limit=1", "", nil, &waiting) != http.StatusOK || len(waiting.Inputs) == 0 {
		return
	}
	var first load.Command
	if err := json.Unmarshal(waiting.Inputs[0].Value.Bytes, &first); err != nil || first.ID != p.id { // what is before it may be in the failing call too
		o.change(ctx, string(control.ActionRetry), nameOf(p.address), http.MethodPost, pathOf(p.address)+"/retry", "", nil)
		return
	}
	for range 2 {
		path := fmt.Sprintf("%s/skip?abandon=%t", pathOf(p.address), o.random.IntN(2) == 0)
		if o.change(ctx, string(control.ActionSkip), nameOf(p.address), http.MethodPost, path, waiting.Inputs[0].ETag, nil) != http.StatusOK {
			continue
		}
		if p.skipped {
			o.run.violate("operator", "%s was skipped twice", p.id)
		}
		p.skipped = true
	}
}

// letterOf is the dead letter of a message, nil if there is none or nobody tells.
func (o *operator) letterOf(ctx context.Context, p *poison) *control.DeadLetter {
	var letters struct {
		DeadLetters []control.DeadLetter `json:"deadLetters"`
	}
	o.ask(ctx, http.MethodGet, "/dead-letters?"+query(p.address), "", nil, &letters)
	for i := range letters.DeadLetters {
		var c load.Command
		if err := json.Unmarshal(letters.DeadLetters[i].Value.Bytes, &c); err == nil && c.ID == p.id {
			return &letters.DeadLetters[i]
		}
	}
	return nil
}

// treat lets two operators treat a letter at the same time, each in his way. It is treated once.
func (o *operator) treat(ctx context.Context, p *poison) {
	var both sync.WaitGroup
	var actions [2]control.Action
	var answers [2]int
	for i := range actions {
		name := "replay"
		actions[i] = control.ActionReplayLetter
		if o.random.IntN(4) == 0 {
			name, actions[i] = "drop", control.ActionDropLetter
		}
		both.Go(func() {
			answers[i] = o.change(ctx, string(actions[i]), "dead-letter/"+p.letter.String(), http.MethodPost, fmt.Sprintf("/dead-letters/%s/%s", p.letter, name), "", nil)
		})
	}
	both.Wait()
	for i, status := range answers {
		switch {
		case status == http.StatusOK && p.treated != "":
			o.run.violate("operator", "the dead letter of %s was treated twice: %v", p.id, actions)
		case status == http.StatusOK:
			p.treated = actions[i]
		}
	}
	if p.treated == "" && (answers[0] == http.StatusConflict || answers[1] == http.StatusConflict) { // by a request without an answer
		if l := o.letterOf(ctx, p); l != nil && l.Treated != nil {
			p.treated = l.Treated.Action
		}
	}
}

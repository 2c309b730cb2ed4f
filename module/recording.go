package module

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// Recording says which calls the workers write to the application's topic of recorded calls, and how much of them is kept.
type Recording struct {
	Functions []Pattern
	// Calls is RecordAll, the default, or RecordFailed.
	Calls string
	// Share of the ids whose calls are recorded. In a program 0 means all.
	Share Share
	// Keep and Bytes bound the topic, by age and by what one replica of it takes on disk. They count when it is created.
	Keep  time.Duration
	Bytes int64
	// Rate bounds the bytes that one worker records in a second, before compression.
	Rate int64
	// Mask has the names of the states, types and egresses whose values are not recorded. A * stands for any text.
	Mask []string
}

// Which calls of the selected ids are recorded.
const (
	RecordAll    = "all"
	RecordFailed = "failed" // only the first failure in a row, and giving up
)

var (
	recordedCalls    = []string{RecordAll, RecordFailed}
	defaultRecording = Recording{Calls: RecordAll, Share: AllIDs, Keep: 24 * time.Hour, Bytes: 10 << 30, Rate: 8 << 20}
)

var errNothingRecorded = errors.New("nothing would be recorded")

// recording reads the key of that name; nil: it is not given.
func (r *reader) recording(o *object) *Recording {
	if o == nil {
		return nil
	}
	d := defaultRecording
	o.require("functions")
	rec := &Recording{
		Functions: readEach(o, "functions", ParsePattern),
		Calls:     o.oneOf("calls", d.Calls, recordedCalls),
		Share:     read(o, "share", d.Share, both(ParseShare, checkRecordedShare)),
		Keep:      read(o, "keep", d.Keep, both(ParseDuration, checkKeep)),
		Bytes:     o.memory("size", d.Bytes),
		Rate:      o.memory("rate", d.Rate),
		Mask:      readEach(o, "mask", func(s string) (string, error) { return s, checkMask(s) }),
	}
	if n, given := o.lookup("functions"); given && n.kind() == "a list" && len(n.list()) == 0 {
		n.report(errNothingRecorded.Error(), "name a function, or namespace/* for all of a namespace")
	}
	o.done()
	return rec
}

// checkRecorded warns of functions to be recorded that no endpoint serves, as checkTargets does of targets.
func (r *reader) checkRecorded(patterns []string) {
	a := &r.module.Application
	if a.Recording == nil {
		return
	}
	namespaces := map[string]bool{}
	for _, e := range r.module.Endpoints {
		namespaces[e.Functions.Namespace] = true
	}
	for _, p := range a.Recording.Functions {
		if !r.serves(protocol.TypeName(p)) && (!p.Whole() || !namespaces[p.Namespace]) {
			r.warn(a.Position, fmt.Sprintf("recording.functions: no endpoint serves %s, so none of its calls are recorded", p), r.nearest(p.String(), patterns))
		}
	}
}

// readEach reads a list of texts.
func readEach[T any](o *object, key string, parse func(string) (T, error)) (list []T) {
	for _, n := range o.children(key) {
		text, ok := n.text()
		if !ok {
			continue
		}
		v, err := parse(text)
		if err != nil {
			n.report(err.Error(), "")
			continue
		}
		list = append(list, v)
	}
	return list
}

// complete gives what a program has declared the defaults of a file, and checks it by the same rules.
func (r *Recording) complete(blame func(key string, err error)) *Recording {
	if r == nil {
		return nil
	}
	d := defaultRecording
	c := &Recording{
		Functions: slices.Clone(r.Functions), Calls: cmp.Or(r.Calls, d.Calls), Share: cmp.Or(r.Share, d.Share), Keep: cmp.Or(r.Keep, d.Keep),
		Bytes: cmp.Or(r.Bytes, d.Bytes), Rate: cmp.Or(r.Rate, d.Rate), Mask: slices.Clone(r.Mask),
	}
	if len(c.Functions) == 0 {
		blame("recording.functions", errNothingRecorded)
	}
	for _, p := range c.Functions {
		_, err := ParsePattern(p.String())
		blame("recording.functions", err)
	}
	for _, m := range c.Mask {
		blame("recording.mask", checkMask(m))
	}
	blame("recording.calls", checkWord(c.Calls, recordedCalls))
	blame("recording.share", checkRecordedShare(c.Share))
	blame("recording.keep", checkKeep(c.Keep))
	blame("recording.size", checkSize(c.Bytes))
	blame("recording.rate", checkSize(c.Rate))
	return c
}

func checkRecordedShare(s Share) error {
	if !(s > 0 && s <= AllIDs) {
		return fmt.Errorf("must be above 0%% and at most 100%%, found %s: to record nothing, remove recording", s)
	}
	return nil
}

// checkKeep also catches a number without a unit, which means milliseconds.
func checkKeep(d time.Duration) error {
	if d < time.Minute {
		return fmt.Errorf("must be a minute at least, found %s: write a unit, as 6h or 2d", d)
	}
	return nil
}

func checkMask(pattern string) error {
	if pattern == "" {
		return errors.New("must not be empty: write a name, with * for any text")
	}
	return nil
}

// Masks reports whether the values of a state, a message type or an egress with this name are kept out of the recording.
func (r *Recording) Masks(name string) bool {
	return workflow.IsMasked(r.Mask, name)
}

type printedRecording struct {
	Functions []printed `json:"functions"`
	Calls     printed   `json:"calls"`
	Share     printed   `json:"share"`
	Keep      printed   `json:"keep"`
	Size      printed   `json:"size"`
	Rate      printed   `json:"rate"`
	Mask      []printed `json:"mask,omitempty"`
}

func (r *Recording) print() *printedRecording {
	if r == nil {
		return nil
	}
	p := &printedRecording{
		Functions: printList(r.Functions), Calls: printed(r.Calls), Share: printed(r.Share.String()), Keep: printDuration(r.Keep),
		Size: printMemory(r.Bytes), Rate: printMemory(r.Rate),
	}
	for _, m := range r.Mask {
		p.Mask = append(p.Mask, printed(m))
	}
	return p
}

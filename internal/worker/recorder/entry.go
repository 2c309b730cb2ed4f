package recorder

import (
	"cmp"
	"encoding/binary"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

const (
	// pageBytes is where a page ends, before compression: whoever looks for one call unpacks its whole page. A larger call has one of its own.
	pageBytes = 512 << 10
	// mostNote bounds an error, which may quote whatever a function has answered.
	mostNote = 1000
	// smallValue is the size of the values that a call keeps which is too large.
	smallValue = 1 << 10
	// shortID is what a call keeps of an id that leaves no room for anything else.
	shortID = 512
	// keptScratch bounds the buffers that are used again.
	keptScratch = 1 << 20
	// maskedStateError replaces a masked error, because a partial call without a note counts as too large.
	maskedStateError = "the worker could not read the states of the call; the error is masked"
)

// Add records a call that Wants has selected, BEFORE the task applies or ends its messages: they know their origins until then. The answer is the
// body that the function sent, nil if there was none. That of a call that failed is not recorded.
func (r *Recorder) Add(t *task.Task, c *task.Call, head recording.Head, answer []byte) {
	s := &r.scratch
	if head.Outcome != recording.Answered {
		if r.masksSome(c, head.Generation, answer) {
			head.Note = ""
		}
		answer = nil
	}
	if !c.Completed() { // it failed over its states, which are not known then
		head.Partial, head.Note = true, cmp.Or(head.Note, maskedStateError)
		r.collect(t, (&recording.Call{Head: head, Target: c.Target}).Entry())
		return
	}
	if head.Generation != protocol.Generation3 && answer != nil {
		parsed, _ := head.Generation.ParseAnswer(answer) // it has been parsed before
		answer = protocol.AppendAnswer(nil, &parsed)
	}
	s.request, _ = c.Request(s.request[:0], protocol.Generation3) // only the translation for 2.x can fail
	s.origins = s.origins[:0]
	for i := range c.Messages() {
		s.origins = append(s.origins, recording.Origin(c.Origin(i).Place()))
	}
	r.collect(t, recording.Entry{Head: head, Request: s.request, Answer: answer, Origins: s.origins})
	if cap(s.request) > keptScratch {
		s.request = nil
	}
}

// masksSome reports whether a message of a failed call, or a value of its refused answer, is masked. The entry may lack both, and the error quote them.
func (r *Recorder) masksSome(c *task.Call, g protocol.Generation, answer []byte) bool {
	if len(r.run.setting.Mask) == 0 {
		return false
	}
	var seen recording.Call
	seen.Answer, _ = g.ParseAnswer(answer) // an error about one that cannot be read quotes no value
	for _, invocation := range c.Invocations() {
		_, argument, _ := protocol.ParseInvocation(protocol.WithoutTrace(invocation))
		seen.Inputs = append(seen.Inputs, recording.Input{Argument: argument})
	}
	seen.Mask(r.run.setting.Masks)
	return seen.Masked
}

// collect adds an entry to the pages of its partition.
func (r *Recorder) collect(t *task.Task, e recording.Entry) {
	t.Rows.Touch() // a failure may change nothing else, and the run is named beside the partition's offsets
	entry := r.fit(&e)
	pages := r.collected[t.Partition]
	n := len(pages) - 1
	if n < 0 || len(*pages[n])+len(entry)+binary.MaxVarintLen32 > min(pageBytes, r.run.most) {
		pages, n = append(pages, buffers.Get().(*[]byte)), n+1
		r.collected[t.Partition] = pages
	}
	*pages[n] = recording.AppendEntry(*pages[n], entry)
	r.calls++
	r.bytes += len(entry)
	r.rate.bytes += int64(len(entry))
}

// fit encodes an entry without what is masked, and small enough for a page. The bytes are good until the next entry.
func (r *Recorder) fit(e *recording.Entry) []byte {
	if len(e.Note) > mostNote {
		e.Note = wording.Cut(wording.KeepPlace(e.Note, mostNote), mostNote)
	}
	most := r.run.most - binary.MaxVarintLen32
	fits := func(e *recording.Entry) bool {
		if len(e.Request)+len(e.Answer) > most {
			return false
		}
		r.scratch.entry = e.Append(r.scratch.entry[:0])
		return len(r.scratch.entry) <= most
	}
	if len(r.run.setting.Mask) == 0 && fits(e) {
		return r.scratch.entry
	}
	c, err := e.Call()
	if err == nil {
		r.mask(&c)
		if masked := c.Entry(); fits(&masked) {
			return r.scratch.entry
		}
	}
	r.Metrics.Omitted.Inc()
	for _, above := range []int{smallValue, 0} {
		c.Omit(above)
		if smaller := c.Entry(); err == nil && fits(&smaller) {
			return r.scratch.entry
		}
	}
	return r.bare(e, most)
}

// bare is an entry that says no more than that there was a call.
func (r *Recorder) bare(e *recording.Entry, most int) []byte {
	c := recording.Call{Head: e.Head}
	c.Partial, c.Note = true, ""
	c.Target, _ = e.Target() // of a request that this worker has made
	if t := &c.Target; len(t.ID)+len(t.Type.Namespace)+len(t.Type.Name) > most-shortID {
		t.ID, t.Type.Namespace, t.Type.Name = wording.Head(t.ID, shortID)+"…", wording.Head(t.Type.Namespace, shortID), wording.Head(t.Type.Name, shortID)
	}
	small := c.Entry()
	return small.Append(nil)
}

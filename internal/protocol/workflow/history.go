package workflow

import (
	"cmp"
	"encoding/json"
	"slices"
)

// End is how one run has ended. A retry keeps Run, and raises Epoch.
type End struct {
	Run     string `json:"run,omitempty"`
	First   string `json:"first,omitempty"` // after a restart, the run that the start has begun
	Epoch   int    `json:"epoch,omitempty"`
	State   string `json:"state"` // done, failed or cancelled
	Reason  string `json:"reason,omitempty"`
	Version string `json:"version,omitempty"`
	Step    string `json:"step,omitempty"` // the step that failed, or else the last one
	Steps   int    `json:"steps,omitempty"`
	Began   int64  `json:"began,omitempty"`
	At      int64  `json:"at,omitempty"`
	Cancel  bool   `json:"cancel,omitempty"` // a Cancel has come, and has not been the cause of the end
}

// Current returns the journal of the newest run of the address, or nil if its steps are not kept. In a queue, the history may be that of an earlier run.
func (r *Run) Current() *Journal {
	switch h := r.History; {
	case r.Journal != nil:
		return r.Journal
	case h != nil && (r.Ended == nil || r.Ended.Run == h.Run && r.Ended.State == h.End.State):
		return h
	}
	return nil
}

// Earlier returns the end of the run in the history, if a later run has begun since.
func (r *Run) Earlier() *End {
	if r.History == nil || r.History == r.Current() {
		return nil
	}
	return &r.History.End
}

// Past returns the run of the history without any later run. It is empty if there is no history.
func (r *Run) Past() *Run {
	if r.History != nil && r.Earlier() == nil {
		return r
	}
	return &Run{History: r.History}
}

// Histories returns all histories that the address keeps, the oldest first.
func (r *Run) Histories() []*Journal {
	if r.History == nil {
		return nil
	}
	return slices.DeleteFunc(append(slices.Clone(r.History.Older), r.History), func(h *Journal) bool { return h == nil })
}

// HistoryOf returns the history of a run, or nil. An empty name stands for the last run whose steps were kept.
func (r *Run) HistoryOf(run string) *Journal {
	for _, h := range slices.Backward(r.Histories()) {
		if run == "" || h.Run == run {
			return h
		}
	}
	return nil
}

// FirstRun returns the name that the run had before any restart.
func (j *Journal) FirstRun() string { return cmp.Or(j.First, j.Run) }

// Outcome returns how the newest run has ended, or nil if it has not. The history is kept for longer than the result.
func (r *Run) Outcome() *Ended {
	switch {
	case r.Journal != nil:
		return nil
	case r.Ended != nil || r.History == nil:
		return r.Ended
	}
	end := &r.History.End
	ended := &Ended{Run: r.History.Run, State: end.State, At: end.At, Cancel: end.Cancel}
	if end.State != Done {
		reason, _ := json.Marshal(failure{end.Reason}) // a text can always be encoded
		ended.Result = &Message{Type: FailureType, Value: reason}
	}
	return ended
}

// WasRetried reports whether the states show that a run has gone on after it failed or was cancelled in an epoch.
func (r *Run) WasRetried(run string, epoch int) bool {
	isLater := func(j *Journal) bool { return j != nil && j.Run == run && j.Epoch > epoch }
	return isLater(r.Journal) || isLater(r.HistoryOf(run)) || run != "" && r.Ended != nil && r.Ended.Run == run && r.Ended.State == Done
}

// EndOf returns the end of a run in one epoch, if the states still have it.
func (r *Run) EndOf(run string, epoch int) *End {
	return r.findEnd(func(e *End) bool { return e.Run == run && e.Epoch == epoch })
}

// EndAfter returns an end in a later epoch of the run with that FirstRun, if the states have one.
func (r *Run) EndAfter(first string, epoch int) *End {
	return r.findEnd(func(e *End) bool { return cmp.Or(e.First, e.Run) == first && e.Epoch > epoch })
}

func (r *Run) findEnd(matches func(*End) bool) *End {
	for _, h := range r.Histories() {
		if matches(&End{Run: h.Run, First: h.First, Epoch: h.Epoch}) {
			return &h.End
		}
	}
	if r.Ended == nil {
		return nil
	}
	for i := range r.Ended.Ends {
		if end := &r.Ended.Ends[i]; matches(end) {
			return end
		}
	}
	return nil
}

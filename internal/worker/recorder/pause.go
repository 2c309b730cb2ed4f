package recorder

import (
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// longestPause bounds the pause, which doubles with each refusal: each costs the application a transaction.
	longestPause = time.Hour
	// pageHead is more than a batch, a record and a page take beside the selection and the entries, and what compression may add.
	pageHead = 2 << 10
	// leastRoom holds a call without its values.
	leastRoom = 4 << 10
)

// topic is what is known of the topic of the pages.
type topic struct {
	batchBytes int // that it takes; 0: it is not known to take any

	why     error     // it takes none
	since   time.Time // likewise
	looking bool
	lookAt  time.Time     // not before
	pause   time.Duration // after the last refusal
	refused time.Time
}

// room is how many bytes of entries fit a page of a topic.
func room(batchBytes int, setting *module.Recording) int {
	const perFunction = 32 // bytes of JSON around its name
	for _, p := range setting.Functions {
		batchBytes -= perFunction + 6*len(p.String()) // an escape in JSON has 6 bytes
	}
	return batchBytes - pageHead
}

// Look reports whether the worker is to find out now what the topic takes, and for which setting. It must answer with Looked then.
func (r *Recorder) Look(now time.Time) (setting *module.Recording, due bool) {
	t := &r.topic
	if r.setting == nil || t.batchBytes > 0 || t.looking || now.Before(t.lookAt) {
		return nil, false
	}
	t.looking = true
	return r.setting, true
}

// Looked says how large a batch the topic takes, or why it takes none: it is looked at again at the time given then.
func (r *Recorder) Looked(batchBytes int, err error, now, again time.Time) {
	t := &r.topic
	t.looking = false
	if r.setting == nil {
		return
	}
	if err == nil && room(batchBytes, r.setting) < leastRoom {
		err = fmt.Errorf("topic %s takes only %d bytes in a batch: raise its max.message.bytes", r.Topic, batchBytes)
	}
	if err != nil {
		r.pause(err, now, again)
		return
	}
	if t.batchBytes == 0 {
		r.Log.Info("the topic of recorded calls is there: recording begins", "topic", r.Topic)
	}
	t.batchBytes, t.why = batchBytes, nil
}

// Refused pauses recording, because a transaction with pages has failed over their topic, or may have.
func (r *Recorder) Refused(err error, now time.Time) {
	t := &r.topic
	if r.setting == nil {
		return
	}
	if now.Sub(t.refused) > 2*longestPause {
		t.pause = 0
	}
	t.pause, t.refused = backoff.Next(t.pause, r.FirstPause, longestPause), now
	r.pause(err, now, now.Add(t.pause))
}

func (r *Recorder) pause(why error, now, until time.Time) {
	t := &r.topic
	if t.why == nil {
		t.since = now
	}
	if t.why == nil || t.why.Error() != why.Error() {
		r.Log.Warn("calls are not recorded, the application goes on", "topic", r.Topic, "error", why, "retry_in", until.Sub(now).Round(time.Millisecond).String())
	}
	t.batchBytes, t.why, t.lookAt = 0, why, until
}

// Hindrances tell operators of a pause.
func (r *Recorder) Hindrances(worker string) []control.Hindrance {
	t := r.topic // a copy, which the loop does not change
	if t.why == nil {
		return nil
	}
	return []control.Hindrance{{
		Kind: control.HindranceRecording, What: "worker " + worker + " records no calls", Why: t.why.Error(), Since: &t.since,
		Advice: "Remove the cause; the worker tries again at " + t.lookAt.UTC().Format(time.RFC3339) + ", and processes messages all the same",
	}}
}

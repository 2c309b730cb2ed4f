package adminapi

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// lookTime is how often a watch looks for workers that have come, and for those that did not answer.
const lookTime = 2 * time.Second

// watch puts the events of all workers into one stream. A goroutine follows each worker and hands what it gets to that of the
// request, which alone touches the fields. It waits until that is written, so nothing piles up for a slow reader.
type watch struct {
	server *Server
	out    *eventWriter
	told   bookmark
	follow bool

	news      chan news
	self      follower
	others    map[string]*follower // by name
	following sync.WaitGroup
}

// follower is what a watch knows of a worker.
type follower struct {
	running bool // a goroutine follows it
	behind  bool // it has not told yet what has happened already
	silent  bool // it does not answer, which was told
	left    bool // it has said that it leaves
}

// news is what a worker tells.
type news struct {
	worker *follower
	name   string
	events []control.Event
	last   string // id of its last event; empty: not known
	caught bool   // that was all that has happened already
	ended  error  // why it tells no more; nil: it goes on
}

// run writes events until ctx is done, the worker ends, or the reader takes none.
func (w *watch) run(ctx context.Context) error {
	w.news, w.others = make(chan news), map[string]*follower{}
	ctx, cancel := context.WithCancel(ctx)
	defer w.following.Wait()
	defer cancel()
	w.self = follower{running: true, behind: true}
	q := control.EventQuery{After: w.told.ids(), Since: w.told.since}
	w.following.Go(func() { w.followSelf(ctx, q) })
	w.look(ctx)
	if err := w.tellPast(ctx); err != nil || !w.follow {
		return err
	}
	look, quiet := time.NewTicker(lookTime), time.NewTicker(quietTime)
	defer look.Stop()
	defer quiet.Stop()
	for w.self.running {
		var err error
		select {
		case n := <-w.news:
			err = w.write(w.note(n))
			quiet.Reset(quietTime)
		case <-look.C:
			err = w.write(w.look(ctx))
		case <-quiet.C:
			err = w.out.write(nil, "")
		case <-w.server.streamsEnd:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// tellPast writes what has happened already, sorted by time.
func (w *watch) tellPast(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, 2*answerTime)
	defer cancel()
	var past []news
	for w.isBehind() && limited.Err() == nil {
		select {
		case n := <-w.news:
			past = append(past, w.note(n))
		case <-w.server.streamsEnd:
			return nil
		case <-limited.Done():
		}
	}
	complete := true
	for name, f := range w.others {
		if f.behind && !f.silent {
			past = append(past, news{events: f.isSilent(name, noAnswer(context.DeadlineExceeded, 2*answerTime))})
		}
		complete = complete && !f.behind
	}
	var sorted []news // with one event each
	for _, n := range past {
		for i := range n.events {
			sorted = append(sorted, news{name: n.name, events: n.events[i : i+1]})
		}
	}
	slices.SortStableFunc(sorted, func(a, b news) int { return a.events[0].Time.Compare(b.events[0].Time) })
	for _, n := range sorted {
		if err := w.write(n); err != nil {
			return err
		}
	}
	for _, n := range past { // a worker may have told nothing but where it is
		w.told.tell(n.name, n.last)
	}
	if complete {
		w.told.older = nil // they are of processes that have ended
	}
	return w.out.write(nil, w.told.String())
}

// isBehind reports whether a worker is asked what has happened already.
func (w *watch) isBehind() bool {
	for _, f := range w.others {
		if f.running && f.behind {
			return true
		}
	}
	return w.self.behind && w.self.running
}

// write writes events of a worker, each with the bookmark behind it.
func (w *watch) write(n news) error {
	for i := range n.events {
		e := &n.events[i]
		w.told.tell(n.name, e.ID)
		if err := w.out.write(e, w.told.String()); err != nil {
			return err
		}
	}
	w.told.tell(n.name, n.last)
	return nil
}

// note takes in what is known of a worker by its news, and adds an event if it does not answer any more.
func (w *watch) note(n news) news {
	f := n.worker
	f.behind = f.behind && !n.caught
	if n.last != "" {
		f.silent = false
		f.left = len(n.events) > 0 && n.events[len(n.events)-1].Type == control.EventLeft
	}
	if n.ended == nil {
		return n
	}
	f.running = false
	if f != &w.self && !f.silent && !f.left {
		n.events = append(n.events, f.isSilent(n.name, n.ended)...)
	}
	return n
}

// isSilent tells that a worker does not answer.
func (f *follower) isSilent(name string, why error) []control.Event {
	f.silent = true
	return made(name, control.EventUnreachable, "cannot be followed, so its events are missing: "+why.Error())
}

// made is an event that no worker has noted. A bookmark does not need it.
func made(worker string, what control.EventType, text string) []control.Event {
	now := time.Now().UTC()
	return []control.Event{{ID: fmt.Sprintf("%s.%d", worker, now.UnixNano()), Time: now, Worker: worker, Type: what, Text: text}}
}

// look follows the workers that are not followed, and tells which ones have gone without a word.
func (w *watch) look(ctx context.Context) (gone news) {
	if senderOf(ctx).forwarded {
		return gone
	}
	limited, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	members, err := w.server.worker.Workers(limited)
	if err != nil {
		return gone // the group cannot be asked at the moment
	}
	for _, m := range members {
		if m.Self || isSpare(m) && m.Admin == "" { // without topic ids, a worker tells its address only once it has partitions
			continue
		}
		f := w.others[m.Name]
		if f == nil {
			f = &follower{}
			w.others[m.Name] = f
		}
		if !f.running {
			f.running, f.behind = true, true
			at := w.told.String()
			w.following.Go(func() { w.followOther(ctx, f, m, at) })
		}
	}
	for name, f := range w.others {
		if f.running || slices.ContainsFunc(members, func(m control.Member) bool { return m.Name == name }) {
			continue
		}
		delete(w.others, name)
		if !f.left {
			gone.events = append(gone.events, made(name, control.EventLeft, "is no member of the application any more")...)
		}
	}
	return gone
}

// report gives news to the goroutine of the request, and reports false if that has ended.
func (w *watch) report(ctx context.Context, n news) bool {
	select {
	case w.news <- n:
		return true
	case <-ctx.Done():
		return false
	}
}

// followSelf reports the events of this worker: first what has happened already, then, if the stream goes on, what happens.
func (w *watch) followSelf(ctx context.Context, q control.EventQuery) {
	for {
		page, err := w.server.worker.Events(ctx, q)
		caught := len(page.Events) == 0
		if !w.report(ctx, news{worker: &w.self, events: page.Events, last: page.Last, caught: caught, ended: err}) || err != nil || caught && !w.follow {
			return
		}
		q.After, q.Wait = []string{page.Last}, q.Wait || caught
	}
}

// followOther hands over the events of another worker, until that ends or is silent.
func (w *watch) followOther(ctx context.Context, f *follower, m control.Member, at string) {
	asking, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(answerTime, func() { cancel(context.DeadlineExceeded) })
	defer silence.Stop()
	err := w.readOther(asking, f, m, at, silence)
	if err == nil {
		return // it has told all that was asked for
	}
	if cause := context.Cause(asking); cause != nil {
		err = cause
	}
	w.report(ctx, news{worker: f, name: m.Name, ended: noAnswer(err, answerTime)})
}

// readOther reads the stream of another worker, which has only that worker's events because the request is a forwarded one. What has
// happened already is reported as a whole, to be sorted with that of the others.
func (w *watch) readOther(ctx context.Context, f *follower, m control.Member, at string, silence *time.Timer) error {
	r, err := request(ctx, http.MethodGet, m, Prefix+eventsPath+"?"+url.Values{"follow": {strconv.FormatBool(w.follow)}}.Encode(), nil)
	if err != nil {
		return err
	}
	r.Header.Set("Last-Event-ID", at)
	answer, err := w.server.client.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return refusal(answer)
	}
	n := news{worker: f, name: m.Name}
	for stream := NewEventReader(answer.Body); ; {
		message, err := stream.Next()
		if err != nil {
			return err
		}
		silence.Reset(3 * quietTime)
		switch {
		case message.Event != nil:
			n.events, n.last = append(n.events, *message.Event), message.Event.ID
		case message.ID != "":
			p, err := parseBookmark(message.ID)
			if err != nil {
				return err
			}
			if len(p.older) == 0 {
				return fmt.Errorf("it sends the id %q, which names none of its events", message.ID)
			}
			n.last, n.caught = p.older[len(p.older)-1], true
		}
		if !n.caught || n.last == "" { // what has happened already comes as a whole, to be sorted
			continue
		}
		if !w.report(ctx, n) || !w.follow {
			return ctx.Err()
		}
		n.events, n.last = nil, ""
	}
}

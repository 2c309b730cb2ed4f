package httpout

import (
	"bytes"
	"context"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/lograte"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const (
	// mostAnswers and mostAnswerBytes bound the answers in memory whose rows are not removed. While the loop cannot commit, no more requests
	// are made.
	mostAnswers     = 4096
	mostAnswerBytes = 32 << 20
	// keepRuns is for how long the outcomes of a partition are kept that nobody carries. After an abort the worker has it again soon, but
	// not before Kafka answers.
	keepRuns = 15 * time.Minute
	// lookAgain is when something is looked at again whose time is over, and that has to wait for something else.
	lookAgain = time.Second
)

// queues are all requests of a service. Three lines wait for their turn: addresses with a request that has not begun; requests whose last
// attempt failed together with those of others; and requests that fail by themselves, which get half of the attempts at most: each may hang until its
// time-out. In each of the three, the requests of a share have one turn together.
type queues struct {
	circuit   circuit
	feeds     map[int32]*partitionFeed
	functions map[protocol.TypeName]*function
	addresses int
	kept      map[id]*run // of partitions that nobody carries

	fresh         turns[*address]
	again, failed turns[*run]
	turn          int // whose is next
	pauses        pauses

	calling, retrying int // attempts under way, and those from the line failed
	answers           int
	answerBytes       int
	callingBytes      int // see mostCallingBytes
	failures          failures
	batch             batch
	drains            []*drain
	admissions        []admission

	warned, warnedOfDenial lograte.Limiter

	expiry    time.Time // when to look for requests whose time is up
	forgetful time.Time // when to look for what is kept for long
}

func newQueues() queues {
	return queues{feeds: map[int32]*partitionFeed{}, functions: map[protocol.TypeName]*function{}, kept: map[id]*run{}}
}

// step begins what may begin now, and returns when to come back; the zero time: when something has happened.
func (s *Service) step(now time.Time) time.Time {
	next := earlier(s.forget(now), s.watchDrains(now))
	next = earlier(next, s.batch.endIfDue(now))
	if s.Paused() {
		return next
	}
	for len(s.pauses) > 0 && !s.pauses[0].due.After(now) {
		r := s.pauses[0]
		s.pauses.drop(r)
		s.lineUp(r)
	}
	if len(s.pauses) > 0 {
		next = earlier(next, s.pauses[0].due)
	}
	s.releaseHeld(now)
	next = earlier(next, s.expire(now))
	next = earlier(next, s.begin(now))
	return earlier(next, s.circuit.acceptsAt())
}

// earlier is the first of two times; the zero time is never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// lineUp lets a request that has begun wait for its turn.
func (s *Service) lineUp(r *run) {
	if r.alone {
		s.failed.push(r)
	} else {
		s.again.push(r)
	}
}

// leaveLines is for a request that gets an attempt out of turn: it has to wait in one place only afterwards.
func (s *Service) leaveLines(r *run) {
	others := func(other *run) bool { return other != r }
	s.again.keep(others)
	s.failed.keep(others)
}

// forget drops the outcomes of partitions that went away long ago.
func (s *Service) forget(now time.Time) (next time.Time) {
	if s.forgetful.IsZero() || now.Before(s.forgetful) {
		return s.forgetful
	}
	for id, r := range s.kept {
		if now.Sub(r.left) >= keepRuns {
			delete(s.kept, id)
			continue
		}
		next = earlier(next, r.left.Add(keepRuns))
	}
	s.forgetful = next
	return next
}

// share is how many attempts this worker may make at once, and how many may begin in a second; 0: any number.
func (s *Service) share() (atOnce int, perSecond float64) {
	part := min(max(s.Share(), 0.0001), 1)
	return max(int(float64(s.Egress.Concurrent)*part+1e-9), 1), float64(s.Egress.PerSecond) * part
}

// begin makes attempts for as long as there is room.
func (s *Service) begin(now time.Time) (next time.Time) {
	atOnce, perSecond := s.share()
	s.circuit.pace(atOnce, perSecond)
	wasOpen := s.circuit.open
	s.circuit.age(now)
	if wasOpen && !s.circuit.open {
		s.Logger.Info("an attempt of an HTTP egress is neither refused nor answered yet, so more requests begin", "egress", s.Egress.ID.String())
	}
	for s.calling < atOnce && s.callingBytes < mostCallingBytes && s.hasRoom() {
		if at := s.circuit.next(); at.After(now) {
			if s.fresh.empty() && s.again.empty() && s.failed.empty() {
				return next
			}
			return at
		}
		r := s.pick(now, atOnce)
		if r == nil {
			return next
		}
		s.attempt(r, now, perSecond)
	}
	return next
}

// hasRoom reports whether more answers may wait for their commit.
func (s *Service) hasRoom() bool { return s.answers < mostAnswers && s.answerBytes < mostAnswerBytes }

// pick finds whose turn it is, and takes it out of its line; nil: nobody's.
func (s *Service) pick(now time.Time, atOnce int) *run {
	for tries := 0; tries < 3; tries++ {
		s.turn = (s.turn + 1) % 3
		var r *run
		switch s.turn {
		case 0:
			r = s.pickFresh(now)
		case 1:
			r = s.pickRun(&s.again, now)
		case 2:
			if s.retrying < max(atOnce/2, 1) {
				r = s.pickRun(&s.failed, now)
			}
			if r != nil {
				r.retrying = true
				s.retrying++
			}
		}
		if r != nil {
			return r
		}
	}
	return nil
}

func (s *Service) pickFresh(now time.Time) *run {
	for !s.fresh.empty() {
		a := s.fresh.pop()
		a.turn = false
		for a.first != nil && s.expired(a.first.since, now) {
			s.giveUp(s.start(a.first, false))
		}
		if a.first == nil || !a.admits(a.first, s.Egress.PerAddress) {
			continue
		}
		if s.holdsBack(a.feed, now) {
			a.turn, a.feed.heldAddresses = true, append(a.feed.heldAddresses, a)
			continue
		}
		r := s.start(a.first, true)
		s.takesTurn(a)
		return r
	}
	return nil
}

func (s *Service) pickRun(l *turns[*run], now time.Time) *run {
	for !l.empty() {
		r := l.pop()
		if r.request == nil || r.outcome != nil || r.calling {
			continue // an operator was quicker
		}
		if feed := r.request.address.feed; s.holdsBack(feed, now) {
			feed.heldRuns = append(feed.heldRuns, r)
			continue
		}
		if s.expired(r.since, now) {
			s.giveUp(r)
			continue
		}
		return r
	}
	return nil
}

// ends is when the time of a request is up.
func (s *Service) ends(since int64) time.Time { return time.UnixMilli(since).Add(s.Egress.GiveUpAfter) }

func (s *Service) expired(since int64, now time.Time) bool { return !now.Before(s.ends(since)) }

// expire ends the requests whose time is up while nothing can begin.
func (s *Service) expire(now time.Time) (next time.Time) {
	if s.expiry.IsZero() || now.Before(s.expiry) {
		return s.expiry
	}
	for _, feed := range s.feeds {
		r := feed.first
		for ; r != nil && s.expired(r.since, now); r = r.newer {
			switch {
			case r.run == nil && r.address.first == r && r.address.admits(r, s.Egress.PerAddress):
				s.giveUp(s.start(r, false))
			case r.run != nil && r.run.outcome == nil && !r.run.calling:
				s.giveUp(r.run)
			}
		}
		if r != feed.first {
			next = earlier(next, now.Add(lookAgain))
		}
		if r != nil {
			next = earlier(next, s.ends(r.since))
		}
	}
	s.expiry = next
	return next
}

// start takes a request out of the queue of its address. Open says that an attempt follows, and later requests of the address wait.
func (s *Service) start(q *request, open bool) *run {
	q.address.remove(q)
	q.run = &run{request: q, id: q.id, sender: q.address.sender, seq: q.seq, since: q.since, partition: q.address.feed.Partition, open: open, index: -1}
	q.run.inherit(q)
	if open {
		q.address.open++
		q.address.overlapping = q.overlaps
	}
	return q.run
}

// attempt makes an attempt beside decide.
func (s *Service) attempt(r *run, now time.Time, perSecond float64) {
	ctx, end := context.WithCancel(s.ctx)
	r.calling, r.began, r.end, r.attemptEnded = true, now, end, ctx.Done()
	s.calling++
	t := s.circuit.begun(now, perSecond)
	step := s.beginExchange(r, t)
	feed, size := r.request.address.feed, 0
	if r.request.hasParts {
		size = int(r.request.bytes)
	}
	s.callingBytes += size
	s.tasks.Go(func() {
		defer end()
		o := s.make(ctx, feed, r, step)
		s.post(func() { s.callingBytes -= size; s.attempted(r, o, t) })
	})
}

// make reads a request and makes one attempt.
func (s *Service) make(ctx context.Context, feed *partitionFeed, of *run, step *exchange) outcome {
	item, there, err := feed.whole(of.seq)
	if err != nil {
		return outcome{fault: faultUnread, why: err.Error()}
	} else if !there {
		return outcome{fault: faultUnread, why: "its row is gone"} // the feed finds out when it gives it back
	}
	stored, r, err := requestOf(item)
	if err != nil {
		return outcome{fault: faultInvalid, why: err.Error()}
	}
	if r.Key == "" {
		r.Key = of.id.String()
	}
	if !bytes.HasPrefix(r.Body, []byte(attemptPrefix)) {
		step = nil
	}
	began, own := time.Now(), s.client.own.Load()
	o := s.AdmitStep.send(ctx, s, of, &r, sending{own, stored.trace, step})
	s.Metrics.seconds.WithLabelValues(s.Egress.ID.String()).Observe(time.Since(began).Seconds())
	o.why += s.client.route
	o.safe, o.renewed = r.Safe(), o.denied() && s.renew(own)
	return o
}

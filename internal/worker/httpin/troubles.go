package httpin

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

const (
	// failuresFor is how long operators are told of requests that have failed.
	failuresFor = time.Minute
	// fewestFailures is how many requests have to fail in one way before operators are told.
	fewestFailures = 3
)

// A tally counts the clients of one ingress that wait, and those that the worker has failed. What a client does wrong is not counted, or any
// stranger could raise an alarm. Any goroutine may use it.
type tally struct {
	mu      sync.Mutex
	waiting map[int64]int // clients, by the Unix second in which they began to wait
	failed  map[string]failures
}

// failures are requests that have failed for one reason, each within failuresFor of the one before.
type failures struct {
	first, last time.Time
	count       int
	advice      string
}

// failureTexts are the reason and the next step for an outcome. An outcome that is not here is reported by its name.
var failureTexts = map[string]struct{ why, advice string }{
	outcomeFull:          {"maxOpen clients wait already", "See why the function answers slowly, or raise maxOpen"},
	outcomeMemory:        {"waiting messages use up their memory", "Make the function faster, or raise limits.readBudget"},
	outcomeCapacity:      {"the connections or the memory for clients are used up", "Run more workers, or give them more open files (ulimit -Hn) and more memory"},
	outcomePending:       {"too many messages wait for the function", "See why the function does not keep up, or raise limits.pending and limits.readBudget"},
	outcomeMoving:        {"the owner of their address cannot be reached", "Check that the workers reach each other (--admin-addr, --admin-advertise)"},
	outcomeUnknown:       {"their messages were not committed in time", "Check the brokers, and that the workers reach each other (--admin-addr, --admin-advertise)"},
	outcomeGivenUp:       {"their messages were given up", "Look at the dead letters"},
	outcomeInvalidAnswer: {"the function's answers are malformed", "Correct the function; the worker's log has the error"},
	outcomeUnreadable:    {"states that they read are too large, or neither JSON nor text", "Read one of them: the answer names the state. Change read or maxBody"},
	outcomeReads:         {"too many reads wait for the worker's disk", "See why the disk is slow, or run more workers"},
	outcomeWatches:       {"too many reads wait for a change", "Run more workers, or raise maxOpen, the open files (ulimit -Hn) and the memory"},
	outcomeLater:         {"the function has not answered within wait", "See why the function does not answer its caller; if it needs so long, raise wait"},
}

// waits counts a client until over is called.
func (t *tally) waits() (over func()) {
	second := time.Now().Unix()
	t.add(second, 1)
	return func() { t.add(second, -1) }
}

func (t *tally) add(second int64, clients int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.waiting == nil {
		t.waiting = map[int64]int{}
	}
	t.waiting[second] += clients
	if t.waiting[second] == 0 {
		delete(t.waiting, second)
	}
}

// ended takes in the reply to a request; nil: the client has gone. Wait is that of the ingress.
func (t *tally) ended(r *reply, began time.Time, wait time.Duration) {
	switch {
	case r == nil, r.outcome == outcomeAnswered: // the status is the function's own
		return
	case r.outcome == outcomeRefused: // as the operators want it
		return
	case r.outcome == outcomeLater:
		if wait == 0 || time.Since(began) < wait { // the module or the client wants no answer now
			return
		}
	case r.outcome == outcomeMoving && time.Since(began) < time.Second: // the worker starts or stops
		return
	case r.status < http.StatusInternalServerError && r.status != http.StatusTooManyRequests:
		return
	}
	text := failureTexts[r.outcome]
	t.fail(cmp.Or(text.why, fmt.Sprintf("they got status %d with the outcome %s", r.status, r.outcome)), text.advice)
}

func (t *tally) fail(why, advice string) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failed == nil {
		t.failed = map[string]failures{}
	}
	f := t.failed[why]
	if now.Sub(f.last) > failuresFor {
		f = failures{first: now, advice: cmp.Or(advice, "Look at the worker's log, and at the metric statefun_http_ingress_requests_total")}
	}
	f.last = now
	f.count++
	t.failed[why] = f
}

// waitingSince counts the clients that have waited since a time or longer, and tells when the first of them began.
func (t *tally) waitingSince(at time.Time) (clients int, first time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	oldest := at.Unix()
	for second, n := range t.waiting {
		if second <= at.Unix() {
			clients, oldest = clients+n, min(oldest, second)
		}
	}
	return clients, time.Unix(oldest, 0)
}

// hindrances are the problems of the clients at a place. A module with a long wait expects slow answers, so half of it is no problem.
func (t *tally) hindrances(place string, wait time.Duration) (list []control.Hindrance) {
	now := time.Now()
	if clients, first := t.waitingSince(now.Add(-max(control.LongWait, wait/2))); clients > 0 {
		list = append(list, control.Hindrance{
			Kind: control.HindranceClientsWait, What: "web clients wait for their answers at " + place, Since: &first,
			Why: fmt.Sprintf("%d of them for long", clients), Advice: failureTexts[outcomeLater].advice,
		})
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, why := range slices.Sorted(maps.Keys(t.failed)) {
		f := t.failed[why]
		if f.count < fewestFailures || now.Sub(f.last) > failuresFor {
			continue
		}
		what := fmt.Sprintf("%d requests of web clients have failed at %s", f.count, place)
		if why == failureTexts[outcomeLater].why { // their messages are committed, and will be processed
			what = fmt.Sprintf("%d requests of web clients were accepted at %s, and got status 202 in the place of an answer", f.count, place)
		}
		list = append(list, control.Hindrance{Kind: control.HindranceClientsFail, What: what, Why: why, Since: &f.first, Advice: f.advice})
	}
	return list
}

// WaitingClients counts the clients that are connected to this worker and wait for their answers.
func (s *Service) WaitingClients() (all int) {
	for _, one := range s.servers {
		clients, _ := one.tally.waitingSince(time.Now())
		all += clients
	}
	return all
}

// Hindrances tell operators of clients that wait for long, or whose requests fail.
func (s *Service) Hindrances(worker string) (list []control.Hindrance) {
	for _, one := range s.servers {
		list = append(list, one.tally.hindrances(one.Listen+" of worker "+worker, one.Wait)...)
	}
	return list
}

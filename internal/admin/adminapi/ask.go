package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// part is the list of one worker.
type part[T any] struct {
	worker string
	list   T
}

// question is a request to all workers.
type question struct {
	method, path string
	limit        time.Duration
	match        string // ETag for If-Match, without quotes
	audience     audience
}

// audience says which workers a question is for, beside this one.
type audience int

const (
	owners     audience = iota // those that have partitions
	whoAnswers                 // also those without, which are not missing if they do not answer
	everybody
)

func (q question) to(a audience) question {
	q.audience = a
	return q
}

// list is the question for a list.
func list(path string) question {
	return question{method: http.MethodGet, path: path, limit: answerTime}
}

// ask gets the answers of the workers of its audience, side by side, for lists and for what changes functions and modules. local is
// what this worker answers; the others get a request. A worker that does not answer is missing. It is an error instead if this worker
// cannot make a change, and in a forwarded request, which this worker answers alone.
func ask[T any](ctx context.Context, s *Server, q question, local func(context.Context) (T, error)) (parts []part[T], missing []Missing, err error) {
	members := []control.Member{{Self: true}}
	if !senderOf(ctx).forwarded {
		members, missing = s.members(ctx, q.audience)
	}
	q.limit = s.allowing(q.limit)
	limited, cancel := context.WithTimeout(ctx, q.limit)
	defer cancel()
	found, faults := make([]T, len(members)), make([]error, len(members))
	sideBySide(len(members), func(i int) {
		if members[i].Self {
			found[i], faults[i] = local(limited)
		} else {
			found[i], faults[i] = get[T](limited, s, members[i], q)
		}
	})
	for i, m := range members {
		if faults[i] != nil && (senderOf(ctx).forwarded || m.Self && isChange(q.method)) {
			return nil, nil, problem("worker "+cmp.Or(m.Name, senderOf(ctx).to), faults[i])
		}
		switch {
		case faults[i] == nil:
			parts = append(parts, part[T]{m.Name, found[i]})
		case q.audience != whoAnswers || !isSpare(m):
			refused, is := errors.AsType[rejection](faults[i])
			reached := m.Self || is && refused.Status >= http.StatusInternalServerError
			missing = append(missing, Missing{Worker: m.Name, Partitions: partitionsOf(m), Reason: faults[i].Error(), reached: reached})
		}
	}
	return parts, missing, nil
}

// sideBySide calls f for all numbers below n and returns when all calls have.
func sideBySide(n int, f func(i int)) {
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { f(i) })
	}
	running.Wait()
}

// members lists the workers to ask, this one always, and the partitions that none of them has.
func (s *Server) members(ctx context.Context, of audience) ([]control.Member, []Missing) {
	all, err := s.group(ctx)
	if err != nil {
		return []control.Member{{Self: true}}, []Missing{{Partitions: []int32{}, Reason: "the other workers are not known: " + err.Error(), reached: true}}
	}
	owned := map[int32]bool{}
	for _, m := range all {
		for _, p := range m.Partitions {
			owned[p] = true
		}
	}
	if of == owners {
		all = slices.DeleteFunc(all, isSpare)
	}
	if !slices.ContainsFunc(all, func(m control.Member) bool { return m.Self }) { // it has not joined the group yet, or cannot
		all = append(all, control.Member{Self: true})
	}
	count, err := s.partitionCount(ctx)
	if err != nil {
		return all, []Missing{{Partitions: []int32{}, Reason: "the number of partitions is not known: " + err.Error()}}
	}
	free := []int32{}
	for p := range count {
		if !owned[p] {
			free = append(free, p)
		}
	}
	if len(free) == 0 {
		return all, []Missing{}
	}
	return all, []Missing{{Partitions: free, Reason: "no worker has these partitions at the moment; try again in a second"}}
}

// isSpare reports whether a member is another worker that has no partitions.
func isSpare(m control.Member) bool { return !m.Self && len(m.Partitions) == 0 }

// partitionCount asks once: the number does not change while a worker runs, and the answer has the whole module.
func (s *Server) partitionCount(ctx context.Context) (int32, error) {
	if count := s.count.Load(); count > 0 {
		return count, nil
	}
	a, err := s.worker.Application(ctx)
	s.count.Store(a.Partitions)
	return a.Partitions, err
}

func partitionsOf(m control.Member) []int32 { return append([]int32{}, m.Partitions...) }

// get asks another worker in the name of who has sent the request that ctx belongs to.
func get[T any](ctx context.Context, s *Server, from control.Member, q question) (found T, err error) {
	r, err := request(ctx, q.method, from, q.path, nil)
	if err != nil {
		return found, err
	}
	if q.match != "" {
		r.Header.Set("If-Match", `"`+q.match+`"`)
	}
	return send[T](s, r, q.limit)
}

// send sends a request to another worker and reads its answer. If that refuses the request, the error is a rejection, which has the status.
func send[T any](s *Server, r *http.Request, limit time.Duration) (found T, err error) {
	answer, err := s.client.Do(r)
	if err != nil {
		return found, noAnswer(err, limit)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return found, refusal(answer)
	}
	if err := json.NewDecoder(io.LimitReader(answer.Body, maxAnswer)).Decode(&found); err != nil {
		return found, fmt.Errorf("read its answer: %w", err)
	}
	return found, nil
}

// rejection is what another worker has refused a request with.
type rejection struct{ *huma.ErrorModel }

// Error names the status, which says more than the text if the other worker is of another version.
func (r rejection) Error() string {
	return fmt.Sprintf("it answers with status %d %s: %s", r.Status, http.StatusText(r.Status), r.Detail)
}

// refusal is the error for an answer with another status than 200.
func refusal(answer *http.Response) error {
	why := rejection{&huma.ErrorModel{}}
	if err := json.NewDecoder(io.LimitReader(answer.Body, maxAnswer)).Decode(why.ErrorModel); err != nil || why.Detail == "" {
		return fmt.Errorf("it answers with status %s", answer.Status)
	}
	why.Status = answer.StatusCode
	return why
}

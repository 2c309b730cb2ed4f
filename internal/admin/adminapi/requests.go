package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// RequestsInput are the parameters of /requests.
type RequestsInput struct {
	Egress  string `query:"egress" doc:"Only those to this HTTP egress, namespace/name" pattern:"/" patternDescription:"namespace/name"`
	Address string `query:"address" doc:"Only those of this address, namespace/name/id" pattern:"/[\\s\\S]*/" patternDescription:"namespace/name/id"`
	ID      string `query:"id" doc:"Only the one with this id, or those with this Idempotency-Key"`
	Share   string `query:"share" doc:"Only those with this share"`
	Limit   int    `query:"limit" doc:"Most requests in the answer" minimum:"1" maximum:"1000" default:"100"`
	Cursor  string `query:"cursor" doc:"The cursor of the page before; empty for the first page"`
}

// RequestList is the answer of /requests.
type RequestList struct {
	Requests []control.OpenRequest `json:"requests" nullable:"false"`
	Cursor   string                `json:"cursor,omitempty" doc:"Where the next page begins; absent on the last page"`
	Missing  []Missing             `json:"missing" nullable:"false"`
	Coverage
}

// RequestInput names an open request.
type RequestInput struct {
	ID string `path:"request" minLength:"1" doc:"Its id, as /requests has it"`
}

// RequestChangeInput is a change of one.
type RequestChangeInput struct {
	RequestInput
	DryRun bool `query:"dryRun" doc:"Check everything and change nothing"`
}

// HTTPEgressList is the answer of /http-egresses.
type HTTPEgressList struct {
	HTTPEgresses []WorkerHTTPEgress `json:"httpEgresses" nullable:"false"`
	Missing      []Missing          `json:"missing" nullable:"false"`
}

// WorkerHTTPEgress is an HTTP egress as one worker sees it.
type WorkerHTTPEgress struct {
	Worker string `json:"worker"`
	control.HTTPEgress
}

func (s *Server) addRequests() {
	huma.Register(s.api, s.read("listHTTPEgresses", "/http-egresses", "The services that functions send HTTP requests to, as each worker sees them", access.View),
		s.httpEgresses)
	huma.Register(s.api, s.read("listRequests", "/requests", "HTTP requests of functions that have no committed answer yet, the oldest first", access.View),
		s.requests)
	one := s.read("getRequest", "/requests/{request}", "One of them, with what the function has sent", access.View)
	one.Middlewares = append(one.Middlewares, s.atRequestOwner)
	huma.Register(s.api, one, s.request)
	for action, summary := range map[string]string{
		"retry": "Make the next attempt of a request now",
		"end":   "Give a request up: its function gets an answer with the error ended",
	} {
		op := s.read(action+"Request", "/requests/{request}/"+action, summary, access.Operate)
		op.Method, op.Middlewares = http.MethodPost, append(op.Middlewares, s.atRequestOwner)
		huma.Register(s.api, op, func(ctx context.Context, in *RequestChangeInput) (*body[control.Committed], error) {
			return s.changeRequest(ctx, in, action)
		})
	}
}

// changeRequest retries or ends a request that this worker has.
func (s *Server) changeRequest(ctx context.Context, in *RequestChangeInput, action string) (*body[control.Committed], error) {
	from := senderOf(ctx)
	limited, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	change := s.worker.RetryRequest
	if action == "end" {
		change = s.worker.EndRequest
	}
	done, err := change(limited, in.ID, control.Change{DryRun: in.DryRun, Caller: from.Name, From: from.address})
	if err != nil {
		return nil, conflict(action+" "+quotedRequest(in.ID), err)
	}
	return &body[control.Committed]{done}, nil
}

func quotedRequest(id string) string { return fmt.Sprintf("request %q", id) }

func (s *Server) httpEgresses(ctx context.Context, _ *struct{}) (*body[HTTPEgressList], error) {
	parts, missing, err := ask(ctx, s, list(Prefix+"/http-egresses"), func(ctx context.Context) (own HTTPEgressList, err error) {
		all, err := s.worker.HTTPEgresses(ctx)
		for _, e := range all {
			own.HTTPEgresses = append(own.HTTPEgresses, WorkerHTTPEgress{HTTPEgress: e})
		}
		return own, err
	})
	if err != nil {
		return nil, err
	}
	answer := HTTPEgressList{[]WorkerHTTPEgress{}, missing}
	for _, p := range parts {
		for _, e := range p.list.HTTPEgresses {
			answer.HTTPEgresses = append(answer.HTTPEgresses, WorkerHTTPEgress{p.worker, e.HTTPEgress})
		}
	}
	slices.SortStableFunc(answer.HTTPEgresses, func(a, b WorkerHTTPEgress) int {
		return cmp.Or(cmp.Compare(a.Egress, b.Egress), cmp.Compare(a.Worker, b.Worker))
	})
	return &body[HTTPEgressList]{answer}, nil
}

func (s *Server) requests(ctx context.Context, in *RequestsInput) (*body[RequestList], error) {
	after, err := parseRequestCursor(in.Cursor)
	if err != nil {
		return nil, err
	}
	q := control.RequestQuery{Egress: in.Egress, Address: in.Address, ID: in.ID, Share: in.Share, After: after, Limit: in.Limit}
	found, err := search(ctx, s, list(Prefix+"/requests?"+in.encode()), func(ctx context.Context) (RequestList, error) {
		page, err := s.worker.OpenRequests(ctx, q)
		return RequestList{Requests: page.Requests, Cursor: requestCursor(page.Next), Coverage: Coverage{loading: page.Loading}}, err
	})
	if err != nil {
		return nil, err
	}
	all := merger[control.OpenRequest, control.RequestPlace]{
		place:   func(r control.OpenRequest) control.RequestPlace { return r.Place() },
		compare: control.CompareRequests,
	}
	for _, p := range found.parts {
		next, err := parseRequestCursor(p.list.Cursor)
		if err != nil {
			return nil, err
		}
		all.add(p.list.Requests, next)
	}
	rows, end := all.page(in.Limit)
	return &body[RequestList]{RequestList{rows, requestCursor(end), found.missing, found.own}}, nil
}

// encode is the query by which other workers look for the same.
func (in *RequestsInput) encode() string {
	values := url.Values{"limit": {strconv.Itoa(in.Limit)}}
	for name, value := range map[string]string{"egress": in.Egress, "address": in.Address, "id": in.ID, "share": in.Share, "cursor": in.Cursor} {
		if value != "" {
			values.Set(name, value)
		}
	}
	return values.Encode()
}

// requestCursor is where a page ends.
func requestCursor(at *control.RequestPlace) string {
	if at == nil {
		return ""
	}
	return fmt.Sprintf("1-%d-%s", at.Since.UnixMilli(), at.ID)
}

// parseRequestCursor is the reverse of requestCursor.
func parseRequestCursor(cursor string) (*control.RequestPlace, error) {
	if cursor == "" {
		return nil, nil
	}
	since, id, _ := strings.Cut(strings.TrimPrefix(cursor, "1-"), "-")
	millis, err := strconv.ParseInt(since, 10, 64)
	at := &control.RequestPlace{Since: time.UnixMilli(millis).UTC(), ID: id}
	if err != nil || requestCursor(at) != cursor {
		return nil, huma.Error422UnprocessableEntity(fmt.Sprintf("cursor %q is none that an answer had: leave it out to begin anew", cursor))
	}
	return at, nil
}

// atRequestOwner lets the worker answer that has a request. An id does not tell which one that is, so all are asked.
func (s *Server) atRequestOwner(ctx huma.Context, next func(huma.Context)) {
	if senderOf(ctx.Context()).forwarded {
		next(ctx)
		return
	}
	r, w := humago.Unwrap(ctx)
	owner, err := s.requestOwner(ctx.Context(), ctx.Param("request"))
	switch {
	case err != nil:
		refuse(w, err)
	case owner.Self:
		next(ctx)
	default:
		s.forward(w, r, owner)
	}
}

// requestOwner finds the worker that has a request. That nobody has it is only known when all have answered.
func (s *Server) requestOwner(ctx context.Context, id string) (owner control.Member, err error) {
	found, err := s.requests(ctx, &RequestsInput{ID: id, Limit: 1000})
	if err != nil {
		return owner, err
	}
	what := "find the worker of " + quotedRequest(id)
	at := slices.IndexFunc(found.Body.Requests, func(r control.OpenRequest) bool { return r.ID == id }) // others may have it as their key
	switch missing := found.Body.Missing; {
	case at < 0 && len(missing) > 0:
		return owner, tryAgain(what + ": a part of the application does not answer: " + missing[0].String())
	case at < 0:
		return owner, huma.Error404NotFound("no " + quotedRequest(id) + " is open: it has its answer, or there never was one")
	}
	all, err := s.workers(ctx)
	if err != nil {
		return owner, err
	}
	for _, m := range all {
		if slices.Contains(m.Partitions, found.Body.Requests[at].Partition) {
			return m, nil
		}
	}
	return owner, problem(what, control.ErrNotOwned)
}

// request answers for one that this worker has.
func (s *Server) request(ctx context.Context, in *RequestInput) (*body[control.OpenRequest], error) {
	r, err := s.worker.OpenRequest(ctx, in.ID)
	if err != nil {
		return nil, problem("look at "+quotedRequest(in.ID), err)
	}
	if r.Request != nil {
		s.shownTo(ctx).add(r.Request)
	}
	return &body[control.OpenRequest]{r}, nil
}

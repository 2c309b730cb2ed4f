package adminapi

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// readBackTime is how long a request may take that reads recorded calls and has no pages.
const readBackTime = 12 * time.Second

// CallFilter is what all lists of recorded calls are selected by.
type CallFilter struct {
	From    time.Time `query:"from" doc:"Only calls that ended at this time or later"`
	To      time.Time `query:"to" doc:"Only calls that ended before this time"`
	Outcome string    `query:"outcome" doc:"Only calls with this outcome" enum:"answered,failed,given-up,changed"`
	Wrote   string    `query:"wrote" doc:"Only calls that sent a record to this topic"`
	Key     string    `query:"key" doc:"With wrote: only if the record has this key. Needs the role read-payloads"`
	Cursor  string    `query:"cursor" doc:"The cursor of the answer before; empty for the first one"`
}

// CallsInput are the parameters of /calls.
type CallsInput struct {
	CallFilter
	Function string `query:"function" doc:"Only calls of this function, namespace/name" pattern:"/" patternDescription:"namespace/name"`
	Limit    int    `query:"limit" doc:"Most calls in the answer" minimum:"1" maximum:"1000" default:"100"`
}

// AddressCallsInput are the parameters of /calls of an address.
type AddressCallsInput struct {
	LimitInput
	CallFilter
}

// StoredCallsInput are the parameters of /calls/stored.
type StoredCallsInput struct {
	CallFilter
	Function string `query:"function" doc:"Only calls of this function, namespace/name" pattern:"/" patternDescription:"namespace/name"`
	Address  string `query:"address" doc:"Only calls of this address, namespace/name/id, each part in percent-encoding"`
	Limit    int    `query:"limit" doc:"Most calls in the answer" minimum:"1" maximum:"10000" default:"100"`
}

// CallList is the answer of /calls.
type CallList struct {
	Calls  []RecordedCall `json:"calls" nullable:"false"`
	Gaps   []control.Gap  `json:"gaps" nullable:"false" doc:"Where calls may be missing, in the part of the recording that was read for this page"`
	Cursor string         `json:"cursor,omitempty" doc:"Where the next page begins; absent on the last page. A page that took too long is shorter, and may be empty"`
}

// StoredCallList is the answer of /calls/stored.
type StoredCallList struct {
	Entries [][]byte      `json:"entries" nullable:"false" doc:"Each call as the topic has it, in base64"`
	Gaps    []control.Gap `json:"gaps" nullable:"false"`
	Cursor  string        `json:"cursor,omitempty" doc:"Where the next page begins; absent on the last page"`
}

// RevertInput names the time whose state an address gets back.
type RevertInput struct {
	ChangeInput
	To     time.Time `query:"to" required:"true" doc:"The address gets the state that it had at this time"`
	States []string  `query:"state,explode" maxItems:"100" doc:"Bring only this state back, and leave the others; may be repeated"`
}

// refuseEmptyState answers a request that has an empty or unreadable name of a state. Huma takes that for an absent parameter,
// with which all states would be reverted.
func (s *Server) refuseEmptyState(ctx huma.Context, next func(huma.Context)) {
	query, err := url.ParseQuery(ctx.URL().RawQuery)
	if err == nil && !slices.Contains(query["state"], "") {
		next(ctx)
		return
	}
	const why = "query.state is empty, or the query is malformed: name a state with percent-encoding, or leave the parameter out to revert all states"
	_ = huma.WriteErr(s.api, ctx, http.StatusUnprocessableEntity, why) // it fails only if the client is gone
}

func (s *Server) addCalls() {
	huma.Register(s.api, s.read("listCalls", "/calls", "Recorded calls, the newest first", access.View),
		func(ctx context.Context, in *CallsInput) (*body[CallList], error) {
			return s.listCalls(ctx, &in.CallFilter, control.CallQuery{Function: functionOf(in.Function), Limit: in.Limit})
		})
	huma.Register(s.api, s.read("listStoredCalls", "/calls/stored", "Recorded calls as they are stored, for the command rehearse", access.ReadPayloads), s.storedCalls)
	op := withAddress(s.read("listAddressCalls", addressPath+"/calls", "The recorded calls of an address, the newest first", access.View))
	op.Middlewares = append(op.Middlewares, func(ctx huma.Context, next func(huma.Context)) {
		next(huma.WithValue(ctx, addressKey{}, pathAddress(ctx)))
	})
	huma.Register(s.api, op, func(ctx context.Context, in *AddressCallsInput) (*body[CallList], error) {
		a := addressOf(ctx)
		return s.listCalls(ctx, &in.CallFilter, control.CallQuery{Function: a.Type, ID: &a.ID, Limit: in.Limit})
	})
	revert := s.change("revert", http.MethodPost, "/revert", "Bring back the state of an earlier time, from the recorded calls")
	revert.Middlewares = append(revert.Middlewares, s.refuseEmptyState)
	huma.Register(s.api, revert, s.revert)
}

// functionOf is the zero value for no name.
func functionOf(name string) (fn protocol.TypeName) {
	if name != "" {
		fn = protocol.SplitTypeName(name)
	}
	return fn
}

// findCalls is answered by the worker that is asked: each can read them all.
func (s *Server) findCalls(ctx context.Context, in *CallFilter, q control.CallQuery) (page control.CallPage, err error) {
	switch {
	case in.Key != "" && in.Wrote == "":
		return page, huma.Error422UnprocessableEntity("key selects among the records of one topic: name that with wrote")
	case in.Key != "" && hidesValues(ctx):
		return page, huma.Error403Forbidden("a search by key needs the role read-payloads; " + senderOf(ctx).Name + " has the role view")
	}
	q.From, q.To, q.Wrote, q.Key, q.After, q.Until = in.From, in.To, in.Wrote, in.Key, in.Cursor, time.Now().Add(searchTime)
	for _, o := range []recording.Outcome{recording.Answered, recording.Failed, recording.GivenUp, recording.Changed} {
		if o.String() == in.Outcome {
			q.Outcome = o
		}
	}
	if len(s.masked) > 0 {
		q.Masks = s.isMasked
	}
	limited, cancel := context.WithTimeout(ctx, readBackTime)
	defer cancel()
	if page, err = s.worker.Calls(limited, q); err != nil {
		return page, problem(listingCalls, err)
	}
	page.Gaps = append([]control.Gap{}, page.Gaps...)
	return page, nil
}

func (s *Server) listCalls(ctx context.Context, in *CallFilter, q control.CallQuery) (*body[CallList], error) {
	page, err := s.findCalls(ctx, in, q)
	if err != nil {
		return nil, err
	}
	answer, shown := CallList{Calls: make([]RecordedCall, len(page.Calls)), Gaps: page.Gaps, Cursor: page.Next}, s.shownTo(ctx)
	for i := range page.Calls {
		answer.Calls[i] = shown.call(&page.Calls[i])
	}
	return &body[CallList]{answer}, nil
}

func (s *Server) storedCalls(ctx context.Context, in *StoredCallsInput) (*body[StoredCallList], error) {
	q := control.CallQuery{Function: functionOf(in.Function), Limit: in.Limit}
	if in.Address != "" {
		a, is := parseAddressParameter(in.Address)
		if !is || in.Function != "" {
			return nil, huma.Error422UnprocessableEntity("address has to be namespace/name/id, each part in percent-encoding, and excludes function")
		}
		q.Function, q.ID = a.Type, &a.ID
	}
	page, err := s.findCalls(ctx, &in.CallFilter, q)
	if err != nil {
		return nil, err
	}
	answer := StoredCallList{Entries: make([][]byte, len(page.Calls)), Gaps: page.Gaps, Cursor: page.Next}
	for i := range page.Calls {
		e := page.Calls[i].Entry()
		answer.Entries[i] = e.Append(make([]byte, 0, len(e.Request)+len(e.Answer)+64))
	}
	return &body[StoredCallList]{answer}, nil
}

// stateAt answers for the state of an address at an earlier time. Values that are not certain are only in Past, beside their doubts.
func (s *Server) stateAt(ctx context.Context, at time.Time) (*body[StateList], error) {
	limited, cancel := context.WithTimeout(ctx, readBackTime-answerTime)
	defer cancel()
	past, err := s.worker.StateAt(limited, addressOf(ctx), at)
	if err != nil {
		return nil, conflict(quoted(addressOf(ctx)), err)
	}
	answer, shown := StateList{State: []control.StateValue{}}, s.shownTo(ctx)
	for _, one := range past {
		if one.Value != nil {
			v := control.StateValue{Name: one.Name, Value: *one.Value}
			s.show(shown, &v)
			one.Value = &v.Value
			if one.Doubt == "" {
				answer.State = append(answer.State, v)
			}
		}
		if one.Value != nil || one.Doubt != "" {
			answer.Past = append(answer.Past, one)
		}
	}
	return &body[StateList]{answer}, nil
}

func (s *Server) revert(ctx context.Context, in *RevertInput) (*body[control.Committed], error) {
	form, err := formOf(ctx)
	if err != nil {
		return nil, err
	}
	from := senderOf(ctx)
	limited, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	by := control.Change{States: in.States, DryRun: in.DryRun, Abandon: in.Abandon, Masks: s.isMasked, Form: form, Caller: from.Name, From: from.address}
	done, err := s.worker.Revert(limited, addressOf(ctx), in.To, by)
	if err != nil {
		return nil, conflict("revert "+quoted(addressOf(ctx)), err)
	}
	return &body[control.Committed]{done}, nil
}

package adminapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

const importPath = "/states"

// NewStates are values for many addresses. A transaction has all that belong to one worker, so their number is bounded.
//
// An import is many such requests and no operation in the background. The client keeps the file, so it can send again what had to wait
// for a call, and continue through another worker. If a worker dies, it is unknown whether its last request was written. Sending that
// request again has the same result as an import a moment later.
type NewStates struct {
	Values []NewState `json:"values" nullable:"false" maxItems:"2000" doc:"If one state is in it twice, the later value counts"`
}

// NewState is one of them.
type NewState struct {
	Function string     `json:"function" doc:"namespace/name" pattern:"^[^/]*/[^/]+$" patternDescription:"namespace/name"`
	ID       string     `json:"id"`
	State    string     `json:"state" minLength:"1" doc:"Name of the state"`
	Type     string     `json:"type" minLength:"1" doc:"Type name, as the function declares it" example:"io.statefun.types/string"`
	Bytes    []byte     `json:"bytes" nullable:"false" doc:"The value in base64" pattern:"^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$" patternDescription:"base64"`
	Expires  *time.Time `json:"expires,omitempty" nullable:"true" doc:"When the value expires; absent if it never does"`
	Key      *string    `json:"key,omitempty" nullable:"true" doc:"Makes the value an entry of the map that state names, whose other entries stay. The type is then that of the map"`
}

// TransformSchema implements huma.SchemaTransformer, as that of NewValue does.
func (*NewState) TransformSchema(_ huma.Registry, schema *huma.Schema) *huma.Schema {
	schema.Properties["bytes"].ContentEncoding = ""
	return schema
}

// StatesImported is what came of them.
type StatesImported struct {
	Written int               `json:"written" doc:"How many values were written, or would be in a dry run"`
	Left    []LeftState       `json:"left" nullable:"false" doc:"Those that were not"`
	Workers []WorkerCommitted `json:"workers" nullable:"false" doc:"The transaction of each worker that has written some"`
}

// LeftState is a value that was not written.
type LeftState struct {
	Index  int    `json:"index" doc:"Its place in the request, from 0"`
	Status int    `json:"status" doc:"HTTP status that a request for this value alone would have got. 409: a call of the address is in flight, send it again; 503: the worker cannot write now, send it again; 504: the same, but the value may have been written"`
	Reason string `json:"reason"`
}

// ImportInput is the request.
type ImportInput struct {
	DryRun bool `query:"dryRun" doc:"Check everything and change nothing"`
	Body   NewStates
}

func (s *Server) addImport() {
	op := s.read("importStates", importPath, "Write states of many addresses", access.Operate)
	op.Method, op.MaxBodyBytes, op.BodyReadTimeout = http.MethodPost, maxImportBody+1, -1
	op.Description += " Values that exist are replaced. The answer lists those that could not be written; the others are in Kafka then." +
		" Each worker writes its part in one transaction, with one audit record." +
		" The request waits only if all its addresses have a running call, for at most 2 seconds."
	huma.Register(s.api, op, s.importStates)
}

// share is the part of an import that one worker writes.
type share struct {
	owner  control.Member
	values []NewState
	places []int // of the values in the request

	done StatesImported
	err  error // ends the whole request
}

// importStates lets each worker write the values that belong to it, side by side. A worker tells of values by their places in its share;
// the answer has those in the request.
func (s *Server) importStates(ctx context.Context, in *ImportInput) (*body[StatesImported], error) {
	answer := StatesImported{Left: []LeftState{}, Workers: []WorkerCommitted{}}
	shares, err := s.shares(ctx, in.Body.Values, &answer)
	if err != nil {
		return nil, err
	}
	sideBySide(len(shares), func(i int) { s.writeShare(ctx, shares[i], in.DryRun) })
	for _, part := range shares {
		if part.err != nil {
			return nil, part.err
		}
		answer.Written += part.done.Written
		answer.Workers = append(answer.Workers, part.done.Workers...)
		for _, l := range part.done.Left {
			if l.Index >= 0 && l.Index < len(part.places) {
				l.Index = part.places[l.Index]
				answer.Left = append(answer.Left, l)
			}
		}
	}
	slices.SortFunc(answer.Left, func(a, b LeftState) int { return cmp.Compare(a.Index, b.Index) })
	return &body[StatesImported]{answer}, nil
}

// shares splits values by the workers that have their addresses. What another worker has forwarded is all for this one.
func (s *Server) shares(ctx context.Context, all []NewState, answer *StatesImported) (shares []*share, err error) {
	limited, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	byName := map[string]*share{}
	for i, v := range all {
		owner := control.Member{Self: true}
		if !senderOf(ctx).forwarded {
			owner, err = s.worker.Owner(limited, addressIn(&v))
		}
		if errors.Is(err, control.ErrNotOwned) {
			answer.Left = append(answer.Left, LeftState{i, statusFor(err), "no worker has the partition of this address at the moment"})
			continue
		}
		if err != nil {
			return nil, problem("find the workers of these addresses", err)
		}
		part := byName[owner.Name]
		if part == nil {
			part = &share{owner: owner}
			byName[owner.Name], shares = part, append(shares, part)
		}
		part.values, part.places = append(part.values, v), append(part.places, i)
	}
	return shares, nil
}

func addressIn(v *NewState) protocol.Address {
	return protocol.Address{Type: protocol.SplitTypeName(v.Function), ID: v.ID}
}

// writeShare lets a worker write its part. If it cannot now, or does not answer, all of that part is left to be sent again. Any other error
// is one of the request.
func (s *Server) writeShare(ctx context.Context, part *share, dryRun bool) {
	limited, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	var err error
	if part.owner.Self {
		part.done, err = s.importHere(limited, part.owner.Name, part.values, dryRun)
	} else {
		part.done, err = s.importThere(limited, part.owner, part.values, dryRun)
	}
	if err == nil {
		return
	}
	status, reason := statusOf(err)
	switch status {
	case http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		part.done = StatesImported{}
		for i := range part.values {
			part.done.Left = append(part.done.Left, LeftState{i, status, reason})
		}
	default:
		part.err = err
	}
}

// importHere writes values that this worker had when they were shared out. Those that it has lost since are left.
func (s *Server) importHere(ctx context.Context, name string, values []NewState, dryRun bool) (answer StatesImported, err error) {
	from := senderOf(ctx)
	in := control.Import{DryRun: dryRun, Caller: from.Name, From: from.address}
	for i := range values {
		v := &values[i]
		one := control.NewState{Address: addressIn(v), Name: v.State, Type: v.Type, Value: v.Bytes, Key: v.Key}
		if v.Expires != nil {
			one.Expires = *v.Expires
		}
		in.Values = append(in.Values, one)
	}
	done, err := s.worker.Import(ctx, in)
	if err != nil {
		return answer, problem("import states", err)
	}
	answer.Written = done.Written
	for _, l := range done.Left {
		answer.Left = append(answer.Left, LeftState{l.Index, statusFor(l.Err), l.Err.Error()})
	}
	if done.Transaction != "" {
		answer.Workers = []WorkerCommitted{{cmp.Or(name, from.to), done.Committed}}
	}
	return answer, nil
}

// importThere sends values to the worker that has them.
func (s *Server) importThere(ctx context.Context, to control.Member, values []NewState, dryRun bool) (answer StatesImported, err error) {
	text, err := json.Marshal(NewStates{values})
	if err != nil {
		return answer, problem("write the request for worker "+to.Name, err)
	}
	r, err := request(ctx, http.MethodPost, to, fmt.Sprintf("%s%s?dryRun=%t", Prefix, importPath, dryRun), bytes.NewReader(text))
	if err != nil {
		return answer, err
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err = send[StatesImported](s, r, changeTime)
	var no rejection
	switch {
	case err == nil:
		return answer, nil
	case !errors.As(err, &no):
		return answer, unreachable(r.Method, to, err)
	}
	return answer, huma.NewError(no.Status, fmt.Sprintf("worker %s: %s", to.Name, no.Detail))
}

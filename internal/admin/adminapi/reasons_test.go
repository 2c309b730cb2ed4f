package adminapi

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// What the worker says itself is shown to everybody, and what others have told it to who may see values.
func TestReasonsWithoutValues(t *testing.T) {
	for _, tt := range []struct{ kind, text, want string }{
		{"connect", "call http://f:8000/: connect: connection refused (3 attempts)", "call http://f:8000/: connect: connection refused (3 attempts)"},
		{"status", "call http://f:8000/: status: status 500: no user Ada (1 attempt)", "the function answered with status 500 (its text needs the role read-payloads)"},
		{"", "call http://f:8000/: status 500: connect: Ada (1 attempt)", "the function answered with status 500 (its text needs the role read-payloads)"},
		{"", "call http://f:8000/: status: status 500: no user Ada (1 attempt)", "the function answered with status 500 (its text needs the role read-payloads)"},
		{"status", "call http://f:8000/: status: redirected to \"http://Ada\"", "status (its text needs the role read-payloads)"},
		{"panic", "call in-process:a/b: panic: Ada (1 attempt)", "the function failed (its text needs the role read-payloads)"},
		{"malformed", "call http://f:8000/: malformed: status line \"Ada\"", "malformed (its text needs the role read-payloads)"},
		{"refused", `answer refused: state "total" of a/b is of type t/int, the answer writes t/string`,
			`answer refused: state "total" of a/b is of type t/int, the answer writes t/string`},
		{"", `answer refused: egress a/b: "Ada \"L" is not a legal topic name`, `answer refused: egress a/b: "…" is not a legal topic name`},
		{"refused", `answer refused: egress a/b: "Ada was cut o`, `answer refused: egress a/b: "…"`},
		{"refused", `answer refused: egress a/b: "Ada was cut \`, `answer refused: egress a/b: "…"`},
		{"", `state "total" of a/b/c: stored with type t/int`, `state "total" of a/b/c: stored with type t/int`},
		{"undecodable", "it is not JSON: Ada", "the record cannot be read (its text needs the role read-payloads)"},
		{"refused", "no Ada here", "refused (its text needs the role read-payloads)"},
		{"refused by a/sink", "no Ada here", "refused by a/sink (its text needs the role read-payloads)"},
		{"", "Ada", "it failed (its text needs the role read-payloads)"},
		{"status", "", ""},
	} {
		if got := reasonWithoutValues(tt.kind, tt.text); got != tt.want {
			t.Errorf("%s, %s\n is shown as %s\nshould be %s", tt.kind, tt.text, got, tt.want)
		}
	}
}

// happenings is a worker in which one thing has happened.
type happenings struct {
	control.Worker
	event control.Event
}

func (h happenings) Events(context.Context, control.EventQuery) (control.EventPage, error) {
	return control.EventPage{Events: []control.Event{h.event}}, nil
}

func (h happenings) Endpoints(context.Context) ([]control.Endpoint, error) {
	return []control.Endpoint{{Failure: &control.Failure{Kind: h.event.Kind, Error: h.event.Error}}}, nil
}

func TestFailuresOfEndpointsWithoutValues(t *testing.T) {
	worker := discreet{happenings{event: control.Event{Kind: "status", Error: "call http://f:8000/: status: status 500: no user Ada"}}}
	for role, shown := range map[access.Role]bool{access.View: false, access.ReadPayloads: true} {
		ctx := context.WithValue(t.Context(), senderKey{}, sender{Caller: access.Caller{Role: role}})
		all, err := worker.Endpoints(ctx)
		if err != nil || strings.Contains(all[0].Failure.Error, "Ada") != shown || !strings.Contains(all[0].Failure.Error, "status 500") {
			t.Errorf("%s is shown %+v, %v", role, all[0].Failure, err)
		}
	}
}

// failedRequest is a worker with one request, which has ended with an error.
type failedRequest struct {
	control.Worker
	request control.OpenRequest
}

func (f failedRequest) HTTPEgresses(context.Context) ([]control.HTTPEgress, error) {
	return []control.HTTPEgress{{Egress: f.request.Egress, Troubles: []control.ServiceTrouble{{Failed: true, Detail: f.request.LastError}}}}, nil
}

func (f failedRequest) OpenRequests(context.Context, control.RequestQuery) (control.RequestPage, error) {
	return control.RequestPage{Requests: []control.OpenRequest{f.request}}, nil
}

func (f failedRequest) OpenRequest(context.Context, string) (control.OpenRequest, error) {
	return f.request, nil
}

func TestErrorsOfStepsWithoutValues(t *testing.T) {
	for _, c := range []struct{ egress, text, viewed string }{
		{"shop/step.charge", "KeyError: 'Ada' (shop.py:3 in charge)", "the last attempt has ended" + textIsHidden},
		{"shop/step.charge", "status 421 Misdirected Request: Ada is no int", "the last attempt has ended" + textIsHidden},
		{"shop/bank", "status 500 Internal Server Error", "status 500 Internal Server Error"},
	} {
		worker := discreet{failedRequest{request: control.OpenRequest{Egress: c.egress, Status: control.RequestEnded, LastError: c.text}}}
		for role, want := range map[access.Role]string{access.View: c.viewed, access.ReadPayloads: c.text} {
			ctx := context.WithValue(t.Context(), senderKey{}, sender{Caller: access.Caller{Role: role}})
			all, allErr := worker.HTTPEgresses(ctx)
			page, pageErr := worker.OpenRequests(ctx, control.RequestQuery{})
			one, oneErr := worker.OpenRequest(ctx, "")
			if err := errors.Join(allErr, pageErr, oneErr); err != nil {
				t.Fatal(err)
			}
			if all[0].Troubles[0].Detail != want || page.Requests[0].LastError != want || one.LastError != want {
				t.Errorf("%s is shown %+v, %+v and %+v, want %q", role, all, page, one, want)
			}
		}
	}
}

func TestEventsWithoutValues(t *testing.T) {
	why := "call http://f:8000/: status: status 500: no user Ada (1 attempt)"
	worker := discreet{happenings{event: control.Event{Type: control.EventFailing, Kind: "status", Error: why, Text: "a/b/c fails: " + why}}}
	for role, shown := range map[access.Role]bool{access.View: false, access.ReadPayloads: true} {
		ctx := context.WithValue(t.Context(), senderKey{}, sender{Caller: access.Caller{Role: role}})
		page, err := worker.Events(ctx, control.EventQuery{})
		if e := page.Events[0]; err != nil || strings.Contains(e.Text+e.Error, "Ada") != shown || !strings.Contains(e.Text, "status 500") {
			t.Errorf("%s is shown %+v, %v", role, e, err)
		}
	}
}

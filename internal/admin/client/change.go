package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Change is a change of one address, dead letter or HTTP request, to be made with Client.Change.
type Change struct{ r request }

// ChangeAddress retries, skips, forgets, pauses or resumes an address.
func ChangeAddress(at protocol.Address, action control.Action) Change {
	return Change{request{method: http.MethodPost, once: action == control.ActionSkip || action == control.ActionForget}.at(at, string(action))}
}

// SetState writes one value.
func SetState(at protocol.Address, name string, value adminapi.NewValue) Change {
	return Change{request{method: http.MethodPut, body: value}.at(at, "state", name)}
}

// DeleteState deletes one value.
func DeleteState(at protocol.Address, name string) Change {
	return Change{request{method: http.MethodDelete}.at(at, "state", name)}
}

// Send sends a message to an address.
func Send(at protocol.Address, message adminapi.Message) Change {
	return Change{request{method: http.MethodPost, body: message, once: true}.at(at, "send")}
}

// CancelDelayedMessage deletes the delayed message with a token.
func CancelDelayedMessage(at protocol.Address, token string) Change {
	return Change{request{method: http.MethodDelete, once: true}.at(at, "timers", token)}
}

// ChangeDeadLetter replays or drops a dead letter.
func ChangeDeadLetter(at control.LetterPosition, action string) Change {
	return Change{request{method: http.MethodPost, path: fmt.Sprintf("/dead-letters/%s/%s", at, action), once: true}}
}

// ChangeRequest retries or ends an open HTTP request of a function.
func ChangeRequest(id, action string) Change {
	return Change{request{method: http.MethodPost, path: "/requests/" + url.PathEscape(id) + "/" + action}}
}

// IfMatch lets a change be refused unless what it changes has this ETag still; empty: whatever it has.
func (c Change) IfMatch(etag string) Change {
	if etag != "" {
		c.r.match, c.r.once = etag, true
	}
	return c
}

// IfAbsent lets the write of a state or an entry be refused if there is such a value.
func (c Change) IfAbsent() Change {
	c.r = c.r.with(url.Values{"new": {"true"}})
	c.r.once = true
	return c
}

// How says how a change is made.
type How struct {
	DryRun  bool // everything is checked, and nothing changed
	Abandon bool // give up a call that is in flight, and call again later, instead of waiting for it
}

func (h How) query() url.Values {
	query := url.Values{}
	if h.DryRun {
		query.Set("dryRun", "true")
	}
	if h.Abandon {
		query.Set("abandon", "true")
	}
	return query
}

// Change makes a change. It is in Kafka when the method returns without an error.
func (c *Client) Change(ctx context.Context, change Change, how How) (*control.Committed, error) {
	return read[control.Committed](ctx, c, change.r.with(how.query()))
}

// ChangeFunction lets every worker do something to all addresses of a function at once. It waits for no call. If some workers cannot do it
// now, the error says so; the others have done it.
func (c *Client) ChangeFunction(ctx context.Context, fn protocol.TypeName, action control.FunctionAction, dryRun bool) (*adminapi.FunctionChanged, error) {
	r := request{method: http.MethodPost, path: adminapi.FunctionPath(fn, string(action)), once: action == control.FunctionRetry}
	return read[adminapi.FunctionChanged](ctx, c, r.with(How{DryRun: dryRun}.query()))
}

// Reload lets all workers read their module files again.
func (c *Client) Reload(ctx context.Context, dryRun bool) (*adminapi.ReloadList, error) {
	return read[adminapi.ReloadList](ctx, c, request{method: http.MethodPost, path: "/module"}.with(How{DryRun: dryRun}.query()))
}

// ImportStates writes the values of many addresses, and says which it did not write.
func (c *Client) ImportStates(ctx context.Context, values []adminapi.NewState, dryRun bool) (*adminapi.StatesImported, error) {
	query := url.Values{"dryRun": {strconv.FormatBool(dryRun)}}
	return read[adminapi.StatesImported](ctx, c, request{method: http.MethodPost, path: "/states", query: query, body: adminapi.NewStates{Values: values}})
}

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/chaos/audit"
	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// tally counts what became of changes of one kind to one target.
type tally struct{ made, unknown, refused int }

// onFunction ends the actions of changes to functions, of which every worker makes one: some may, and others not.
const onFunction = "-function"

// askedAgain is how often he asks for a change that is refused for the moment.
const askedAgain = 5

// change asks for a change until it is answered with something else than 503, and notes what he is told. The status is 504 when nobody
// knows whether the change was made.
func (o *operator) change(ctx context.Context, action, target, method, path, match string, body any) (status int) {
	for range askedAgain {
		status = o.ask(ctx, method, path, match, body, nil)
		o.mu.Lock()
		t := o.ledger[action+" "+target]
		switch {
		case status == http.StatusOK:
			t.made++
		case status == http.StatusGatewayTimeout, strings.HasSuffix(action, onFunction):
			t.unknown++
		default:
			t.refused++
		}
		o.ledger[action+" "+target] = t
		o.mu.Unlock()
		if status != http.StatusServiceUnavailable || !process.Pause(ctx, 100*time.Millisecond) {
			break
		}
	}
	return status
}

// ask sends a request to some worker that runs. Where none can be reached the status is 503, and 504 where one got the request and there
// is no whole answer.
func (o *operator) ask(ctx context.Context, method, path, match string, body, into any) (status int) {
	worker := o.worker()
	if worker == "" {
		return http.StatusServiceUnavailable
	}
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // plain data
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+worker+"/api/v1"+path, bytes.NewReader(text))
	if err != nil {
		o.run.fail(fmt.Errorf("make a request of the operator: %w", err))
		return http.StatusServiceUnavailable
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	if match != "" {
		request.Header.Set("If-Match", `"`+match+`"`)
	}
	answer, err := o.client.Do(process.Authorize(request))
	if err != nil {
		var network *net.OpError
		if errors.As(err, &network) && network.Op == "dial" {
			return http.StatusServiceUnavailable
		}
		return http.StatusGatewayTimeout
	}
	defer answer.Body.Close()
	text, err = io.ReadAll(answer.Body)
	if err != nil {
		return http.StatusGatewayTimeout
	}
	if method != http.MethodGet {
		o.run.note("operator: %s %s: %d %.300s", method, path, answer.StatusCode, text)
	}
	if answer.StatusCode == http.StatusOK && into != nil {
		if err := json.Unmarshal(text, into); err != nil {
			o.run.violate("operator", "%s %s is answered with what is no such thing: %v: %.300s", method, path, err, text)
		}
	}
	return answer.StatusCode
}

// worker is the admin address of some worker that runs, empty if there is none.
func (o *operator) worker() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var all []string
	for _, s := range o.run.fleet.slots {
		w := s.asked.Load()
		if w == nil || w.Ended() {
			continue
		}
		if at := w.Admin(); at != "" {
			all = append(all, at)
		}
	}
	if len(all) == 0 {
		return ""
	}
	o.asked++
	return all[o.asked%len(all)]
}

// check compares what the application has left behind with what the operator was told.
func (o *operator) check(ctx context.Context, a audit.Application, e *audit.Evidence, list []history.Entry) error {
	e.Memos = o.memos
	for _, p := range o.poisons {
		e.Skipped = append(e.Skipped, p.id)
	}
	at := map[string]int64{}
	for _, entry := range list {
		at[entry.Input] = entry.At
	}
	for _, h := range o.held {
		if at[h.input] < h.until {
			o.run.violate("paused", "%s was processed %d ms before anybody resumed %s", h.input, h.until-at[h.input], h.address)
		}
	}
	found := map[string]int{}
	err := a.Read(ctx, a.ID+"-admin-audit", func(r *kgo.Record) {
		var entry struct{ Action, Address, Function string }
		if err := json.Unmarshal(r.Value, &entry); err != nil {
			o.run.violate("operator", "a record of the audit topic cannot be read: %v: %.300s", err, r.Value)
		}
		found[entry.Action+" "+entry.Address+entry.Function]++
	})
	if err != nil {
		return err
	}
	for what, t := range o.ledger {
		n := found[what]
		delete(found, what)
		if n < t.made {
			o.run.violate("operator", "%s: %d were answered as made, and the audit topic has %d", what, t.made, n)
		}
		if action, _, _ := strings.Cut(what, " "); n > t.made+t.unknown && !strings.HasSuffix(action, onFunction) {
			o.run.violate("operator", "%s: %d were answered as made, of %d nobody knows, %d were refused, and the audit topic has %d", what, t.made, t.unknown, t.refused, n)
		}
	}
	for what, n := range found {
		o.run.violate("operator", "the audit topic has %s, %d times, which nobody has asked for", what, n)
	}
	return nil
}

// count adds what he has done to the figures of the run.
func (o *operator) count(f *figures) {
	for _, t := range o.ledger {
		f.Changes, f.Open, f.Denied = f.Changes+t.made, f.Open+t.unknown, f.Denied+t.refused
	}
	for _, p := range o.poisons {
		switch p.treated {
		case control.ActionReplayLetter:
			f.Replayed++
		case control.ActionDropLetter:
			f.Dropped++
		}
	}
}

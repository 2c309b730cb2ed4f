package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

const (
	// webClientsAtOnce is how many clients there are. Each waits until a request is accepted before it sends the next one.
	webClientsAtOnce = 12
	// silentFunction is the one that web clients send messages to without waiting for its answer.
	silentFunction = "b"
	// webPatience is how long a client waits for a worker. Some requests are broken off long before.
	webPatience = 2 * time.Second
	// webRepeats is how many answers of a client are asked for once more at the end.
	webRepeats = 20
)

// webIngress is the module's document by which web clients reach the functions of a run. Each worker listens on a port of its own.
func (r *run) webIngress() string {
	if !r.plan.Web {
		return ""
	}
	text := "---\nkind: statefun-kafka.v1/http-ingress\nspec:\n  listen: 127.0.0.1:0\n  functions:\n"
	for _, name := range load.Types {
		text += fmt.Sprintf("    - {function: %s/%s, valueType: %s, answer: %t}\n", load.Namespace, name, load.CommandType, name != silentFunction)
	}
	return text
}

// webClient sends commands to functions by any worker, and repeats each under its key until it knows what has become of it. A command without a key
// is repeated only after a 503, which says that nothing was accepted.
type webClient struct {
	run    *run
	name   string
	random *rand.Rand
	http   *http.Client
	made   int

	ended   []*webRequest // those that are answered
	open    []*webRequest // accepted ones, whose answer is not there yet, and one of which nobody knows
	unknown []*webRequest // without a key, and perhaps accepted: they may come, but not twice
	refused int           // given up while it was certain that no worker had accepted them
	again   int           // answers that came again, and were the same
}

// webRequest is one command and what its client knows of it.
type webRequest struct {
	input    history.Input
	key      string // empty: it has none
	body     []byte
	location string // where its answer is to come
	unsure   bool   // some worker may have accepted it
	status   int
	answer   string
}

func newWebClients(r *run) (all []*webClient) {
	if !r.plan.Web {
		return nil
	}
	for i := range webClientsAtOnce {
		all = append(all, &webClient{
			run: r, name: fmt.Sprint("web", i), random: rand.New(rand.NewPCG(r.plan.Seed, 0x3eb+uint64(i))),
			// A connection that was used before would let net/http repeat a request by itself.
			http: &http.Client{Timeout: webPatience, Transport: &http.Transport{DisableKeepAlives: true}},
		})
	}
	return all
}

// next makes a new request.
func (c *webClient) next() *webRequest {
	c.made++
	id := fmt.Sprint(c.name, "-", c.made)
	address := load.Types[c.random.IntN(len(load.Types))] + "/" + c.run.generator.Keys()[c.random.IntN(keys)]
	command := load.Command{ID: id, Sender: c.name, SenderSeq: int64(c.made)}
	r := &webRequest{input: history.Input{ID: id, Address: address}, key: id, body: command.Encode()}
	if c.random.IntN(3) == 0 {
		// The command may take effect after its client has gone on, so it has a sender of its own, of whom no order is expected.
		command.Sender, command.SenderSeq = id, 1
		r.key, r.body = "", command.Encode()
	}
	return r
}

// work sends requests until the load ends.
func (c *webClient) work(loading context.Context) {
	for process.Pause(loading, time.Duration(c.random.IntN(300))*time.Millisecond) {
		if len(c.open) > 0 && c.random.IntN(3) == 0 {
			c.proceed(loading, c.open[c.random.IntN(len(c.open))])
			continue
		}
		r := c.next()
		c.open = append(c.open, r)
		for c.proceed(loading, r); c.isOpen(r) && r.location == ""; c.proceed(loading, r) {
			if !process.Pause(loading, time.Duration(c.random.IntN(100))*time.Millisecond) {
				return
			}
		}
	}
}

func (c *webClient) isOpen(r *webRequest) bool { return slices.Contains(c.open, r) }

func (c *webClient) close(r *webRequest) {
	c.open = slices.DeleteFunc(c.open, func(o *webRequest) bool { return o == r })
}

// proceed asks for a request once more, and notes what its client learns.
func (c *webClient) proceed(ctx context.Context, r *webRequest) {
	began := time.Now()
	status, answer, location := c.ask(ctx, r)
	c.run.note("%s to %s: %d after %v", r.input.ID, r.input.Address, status, time.Since(began).Round(time.Millisecond))
	if r.key == "" && c.settleWithoutKey(r, status) {
		return
	}
	switch status {
	case http.StatusOK, http.StatusNoContent:
		if wanted := http.StatusOK; (status == wanted) != (r.input.Address[:1] != silentFunction) {
			c.run.violate("web", "%s to %s is answered with %d", r.input.ID, r.input.Address, status)
		}
		r.status, r.answer = status, answer
		c.close(r)
		c.ended = append(c.ended, r)
	case http.StatusAccepted:
		r.unsure, r.location = true, location
	case http.StatusServiceUnavailable:
		if !r.unsure && c.random.IntN(4) == 0 { // then its message must never come
			c.refused++
			c.close(r)
		}
	case http.StatusGatewayTimeout:
		r.unsure = true
	default:
		c.run.violate("web", "%s to %s is answered with %d: %.300s", r.input.ID, r.input.Address, status, answer)
		c.close(r)
	}
}

// settleWithoutKey ends a request without a key that must not be sent again and has no answer, and reports whether it is one. Its answer is not
// fetched later, because it is kept for a minute only.
func (c *webClient) settleWithoutKey(r *webRequest, status int) bool {
	switch status {
	case http.StatusAccepted:
		r.status = status
		c.ended = append(c.ended, r)
	case http.StatusGatewayTimeout:
		c.unknown = append(c.unknown, r)
	default:
		return false
	}
	c.close(r)
	return true
}

// ask sends a request to some worker, or asks where its answer is to come. Where none can be reached the status is 503, and 504 where one may
// have got it and there is no whole answer.
func (c *webClient) ask(ctx context.Context, r *webRequest) (status int, answer, location string) {
	worker := c.worker()
	if worker == "" {
		return http.StatusServiceUnavailable, "", ""
	}
	if c.random.IntN(8) == 0 { // it is impatient
		limited, cancel := context.WithTimeout(ctx, time.Duration(1+c.random.IntN(100))*time.Millisecond)
		defer cancel()
		ctx = limited
	}
	method, path, body := http.MethodPost, "/"+load.Namespace+"/"+r.input.Address, r.body
	if r.location != "" && c.random.IntN(2) == 0 {
		method, path, body = http.MethodGet, r.location, nil
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+worker+path, bytes.NewReader(body))
	if err != nil {
		c.run.fail(fmt.Errorf("make a request of a web client: %w", err))
		return http.StatusServiceUnavailable, "", ""
	}
	request.Header.Set("Content-Type", "application/json")
	if r.key != "" {
		request.Header.Set("Idempotency-Key", r.key)
	}
	request.Header.Set("Prefer", []string{"respond-async", "wait=1", "wait=2"}[c.random.IntN(3)])
	got, err := c.http.Do(request)
	if err != nil {
		var network *net.OpError
		if errors.As(err, &network) && network.Op == "dial" {
			return http.StatusServiceUnavailable, "", ""
		}
		return http.StatusGatewayTimeout, "", ""
	}
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	if err != nil {
		return http.StatusGatewayTimeout, "", ""
	}
	return got.StatusCode, string(text), got.Header.Get("Location")
}

// worker is where some worker that runs listens for web clients, empty if there is none.
func (c *webClient) worker() string {
	var all []string
	for _, s := range c.run.fleet.slots {
		if w := s.asked.Load(); w != nil && !w.Ended() {
			if at := w.webAddr(); at != "" {
				all = append(all, at)
			}
		}
	}
	if len(all) == 0 {
		return ""
	}
	return all[c.random.IntN(len(all))]
}

// finishWeb lets each client find out what has become of its last requests once the faults are over, and ask for some answers once more.
func (r *run) finishWeb(ctx context.Context) {
	ctx, cancel := r.whileWorking(ctx)
	defer cancel()
	var all sync.WaitGroup
	for _, c := range r.web {
		all.Go(func() { c.finish(ctx) })
	}
	all.Wait()
}

func (c *webClient) finish(ctx context.Context) {
	c.http.Timeout = hangLimit // no worker is frozen any more, but the machine may be busy
	for len(c.open) > 0 {
		c.proceed(ctx, c.open[0])
		if !process.Pause(ctx, 20*time.Millisecond) {
			c.run.violate("hang", "%s does not know within %v what has become of %d requests, for example %s to %s",
				c.name, hangLimit, len(c.open), c.open[0].input.ID, c.open[0].input.Address)
			return
		}
	}
	keyed := slices.DeleteFunc(slices.Clone(c.ended), func(r *webRequest) bool { return r.key == "" })
	for _, i := range c.random.Perm(len(keyed))[:min(webRepeats, len(keyed))] {
		c.repeat(ctx, keyed[i])
	}
}

// repeat sends a request again that is answered.
func (c *webClient) repeat(ctx context.Context, r *webRequest) {
	for {
		status, answer, _ := c.ask(ctx, r)
		switch {
		case status == r.status && answer == r.answer:
			c.again++
			return
		case status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout && status != http.StatusAccepted:
			c.run.violate("web", "%s to %s was answered with %d %q, and then with %d %q", r.input.ID, r.input.Address, r.status, r.answer, status, answer)
			return
		}
		if !process.Pause(ctx, 20*time.Millisecond) {
			c.run.violate("hang", "%s to %s was answered with %d %q, and later not within %v", r.input.ID, r.input.Address, r.status, r.answer, hangLimit)
			return
		}
	}
}

// webDue are the messages of web clients that must come, given those that have.
func (r *run) webDue(came func(id, address string) bool) (due []history.Input) {
	for _, c := range r.web {
		for _, one := range c.ended {
			due = append(due, one.input)
		}
		for _, one := range slices.Concat(c.open, c.unknown) {
			if came(one.input.ID, one.input.Address) {
				due = append(due, one.input)
			}
		}
	}
	return due
}

// checkWeb holds what clients were told against what was committed.
func (r *run) checkWeb(list []history.Entry, f *figures) {
	committed := map[delivery]history.Entry{}
	for _, e := range list {
		committed[delivery{e.Input, e.Address}] = e
	}
	for _, c := range r.web {
		f.Web, f.WebAgain, f.WebRefused = f.Web+len(c.ended), f.WebAgain+c.again, f.WebRefused+c.refused
		for _, one := range c.ended {
			if one.status != http.StatusOK {
				continue
			}
			var told history.Entry
			err := json.Unmarshal([]byte(one.answer), &told)
			if is := committed[delivery{one.input.ID, one.input.Address}]; err != nil || told != is {
				r.violate("web-answer", "the answer to %s is %q (%v), and %+v was committed", one.input.ID, one.answer, err, is)
			}
		}
	}
}

package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/chaos/audit"
	"github.com/statefun-kafka/statefun-kafka/test/harness/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// operator changes the application while faults fall on it, over the admin API of any worker, as a user does: what is refused for the
// moment he asks again, and where nobody knows the outcome he looks before he repeats it. Each change that he is told of has to be made
// once, and none that is refused.
type operator struct {
	run    *run
	random *rand.Rand // of the one goroutine that works
	n      int
	client http.Client

	memos   map[string][]string // what the state Memo of an address may be; empty: there is none
	late    map[string][]string // memos whose outcome nobody knows and that no ETag guards: they may come at any time
	paused  map[string]bool     // addresses that may be paused
	unsure  map[string]bool     // addresses of which nobody knows whether they were paused or resumed at some time
	held    []*held
	certain []history.Input // messages that were sent
	maybe   []history.Input // messages of which nobody knows whether they were
	poisons []*poison

	// pausedFunctions may be paused, because no resume has succeeded since their pause. The list of
	// functions cannot replace this record: it lacks the pause of a partition that is moving.
	pausedFunctions map[string]bool

	mu     sync.Mutex
	ledger map[string]tally // by action and target, as the audit topic names them
	asked  int              // requests, which go to the workers in turn
}

// held is a message to an address that was paused: the function may not have it before somebody began to resume the address.
type held struct {
	input, address string
	until          int64 // Unix milliseconds
}

const (
	// operatorFunction is the function whose addresses the operator has for himself. Its ingress topic is never cut off.
	operatorFunction, operatorTopic = "c", "wide"
	ownPrefix                       = operatorFunction + "/op"
	operatorAddresses               = 6
)

func newOperator(r *run) *operator {
	return &operator{
		run: r, random: rand.New(rand.NewPCG(r.plan.Seed, 0x09e7a704)), memos: map[string][]string{}, late: map[string][]string{},
		paused: map[string]bool{}, unsure: map[string]bool{}, ledger: map[string]tally{}, client: *asking,
		pausedFunctions: map[string]bool{},
	}
}

// own is an address that only the operator uses.
func (o *operator) own() string { return fmt.Sprint(ownPrefix, o.random.IntN(operatorAddresses)) }

// work makes changes until the load ends.
func (o *operator) work(loading, ctx context.Context) {
	for process.Pause(loading, time.Duration(20+o.random.IntN(100))*time.Millisecond) {
		o.n++
		switch o.random.IntN(12) {
		case 0, 1, 2:
			o.edit(ctx, o.own())
		case 3:
			o.send(ctx, o.own())
		case 4:
			o.pause(ctx, o.own())
		case 5:
			o.pause(ctx, fmt.Sprintf("%s/%s", load.Types[o.random.IntN(len(load.Types))], o.run.generator.Keys()[o.random.IntN(keys)]))
		case 6:
			o.pauseFunction(ctx, loading)
		default:
			o.treatPoisons(ctx)
		}
	}
}

// edit writes or deletes the memo of an address, if it still is what he has seen.
func (o *operator) edit(ctx context.Context, a string) {
	var before control.StateValue
	path := pathOf(a) + "/state/" + audit.Memo
	status := o.ask(ctx, http.MethodGet, path, "", nil, &before)
	if status != http.StatusOK && status != http.StatusNotFound {
		return
	}
	memo, action, method := fmt.Sprint("memo", o.n), control.ActionSetState, http.MethodPut
	if before.ETag != "" && o.random.IntN(3) == 0 {
		memo, action, method = "", control.ActionDeleteState, http.MethodDelete
	}
	var value any
	if memo != "" {
		value = map[string]any{"type": "e2e.load/memo", "bytes": []byte(memo)}
	}
	status = o.change(ctx, string(action), nameOf(a), method, path, before.ETag, value)
	if o.memos[a] == nil {
		o.memos[a] = []string{""}
	}
	switch {
	case status == http.StatusOK:
		o.memos[a] = append([]string{memo}, o.late[a]...)
	case status == http.StatusGatewayTimeout:
		o.memos[a] = append(o.memos[a], memo)
		if before.ETag == "" {
			o.late[a] = append(o.late[a], memo)
		}
	}
}

// send sends a message, and reports whether that is certain.
func (o *operator) send(ctx context.Context, a string) (input string, sent bool) {
	c := load.Command{ID: fmt.Sprint("sent", o.n), Sender: fmt.Sprint("operator/", o.n), SenderSeq: 1}
	in := history.Input{ID: c.ID, Address: a}
	switch o.change(ctx, string(control.ActionSend), nameOf(a), http.MethodPost, pathOf(a)+"/send", "", map[string]any{"type": load.CommandType, "bytes": c.Encode()}) {
	case http.StatusOK:
		o.certain = append(o.certain, in)
		return c.ID, true
	case http.StatusGatewayTimeout:
		o.maybe = append(o.maybe, in)
	}
	return "", false
}

// pause pauses an address, or resumes it if it is paused. At his own addresses he sends a message meanwhile.
func (o *operator) pause(ctx context.Context, a string) {
	if o.paused[a] {
		o.resume(ctx, a)
		return
	}
	o.paused[a] = true
	status := o.change(ctx, string(control.ActionPause), nameOf(a), http.MethodPost, pathOf(a)+"/pause", "", nil)
	o.unsure[a] = o.unsure[a] || status == http.StatusGatewayTimeout
	if status != http.StatusOK || o.unsure[a] || !strings.HasPrefix(a, ownPrefix) {
		return
	}
	if input, sent := o.send(ctx, a); sent {
		o.held = append(o.held, &held{input: input, address: a})
	}
}

// resume resumes an address.
func (o *operator) resume(ctx context.Context, a string) {
	for _, h := range o.held {
		if h.address == a && h.until == 0 {
			h.until = time.Now().UnixMilli()
		}
	}
	status := o.change(ctx, string(control.ActionResume), nameOf(a), http.MethodPost, pathOf(a)+"/resume", "", nil)
	o.unsure[a] = o.unsure[a] || status == http.StatusGatewayTimeout
	if status == http.StatusOK || status == http.StatusConflict { // which says that it is not paused
		delete(o.paused, a)
	}
}

// pauseFunction keeps a function from being called for a moment.
func (o *operator) pauseFunction(ctx, loading context.Context) {
	fn := load.Namespace + "/" + load.Types[o.random.IntN(len(load.Types))]
	o.pausedFunctions[fn] = true
	o.change(ctx, string(control.FunctionPause)+onFunction, fn, http.MethodPost, "/functions/"+fn+"/pause", "", nil)
	process.Pause(loading, time.Duration(o.random.IntN(500))*time.Millisecond)
	o.resumeFunction(ctx, fn)
}

func (o *operator) resumeFunction(ctx context.Context, fn string) {
	o.pausedFunctions[fn] = true
	if o.change(ctx, string(control.FunctionResume)+onFunction, fn, http.MethodPost, "/functions/"+fn+"/resume", "", nil) == http.StatusOK {
		delete(o.pausedFunctions, fn)
	}
}

// finish ends what he has begun once the faults are over: nothing is paused, and every poisonous message is dealt with.
func (o *operator) finish(ctx context.Context) {
	ctx, cancel := o.run.whileWorking(ctx)
	defer cancel()
	o.client.Timeout = hangLimit // no worker is frozen any more, but the machine may be busy
	o.run.note("the operator ends what he has begun")
	for !o.allResumed(ctx) || !o.allTreated(ctx) {
		if !process.Pause(ctx, 50*time.Millisecond) {
			o.run.violate("operator", "the operator could not end within %v what he had begun: may be paused: %v %v; poisonous messages: %v",
				hangLimit, slices.Sorted(maps.Keys(o.paused)), slices.Sorted(maps.Keys(o.pausedFunctions)), o.poisons)
			return
		}
	}
	o.run.note("the operator has ended what he had begun")
}

// allResumed resumes what the application says is paused, and reports whether that is nothing.
func (o *operator) allResumed(ctx context.Context) bool {
	for _, a := range slices.Sorted(maps.Keys(o.paused)) {
		o.resume(ctx, a)
	}
	for _, fn := range slices.Sorted(maps.Keys(o.pausedFunctions)) {
		o.resumeFunction(ctx, fn)
	}
	var functions struct {
		Functions []control.Function `json:"functions"`
		Missing   []any              `json:"missing"`
	}
	var addresses struct {
		Addresses []control.Address `json:"addresses"`
		Missing   []any             `json:"missing"`
	}
	if o.ask(ctx, http.MethodGet, "/functions", "", nil, &functions) != http.StatusOK || len(functions.Missing) > 0 ||
		o.ask(ctx, http.MethodGet, "/addresses?status=paused&limit=1000", "", nil, &addresses) != http.StatusOK || len(addresses.Missing) > 0 {
		return false
	}
	none := len(o.paused) == 0 && len(o.pausedFunctions) == 0
	for _, f := range functions.Functions {
		if f.Paused {
			none = false
			o.resumeFunction(ctx, f.Function)
		}
	}
	for _, a := range addresses.Addresses {
		none = false
		o.resume(ctx, a.Function[len(load.Namespace)+1:]+"/"+a.ID)
	}
	return none
}

// due are the inputs that must come, given those that have.
func (o *operator) due(came func(id, address string) bool) []history.Input {
	due := slices.Clone(o.certain)
	for _, in := range o.maybe {
		if came(in.ID, in.Address) {
			due = append(due, in)
		}
	}
	for _, p := range o.poisons {
		if p.treated == control.ActionReplayLetter {
			due = append(due, history.Input{ID: p.id, Address: p.address})
		}
	}
	return due
}

// pathOf is where the admin API has an address of the load, "type/id".
func pathOf(a string) string { return "/addresses/" + load.Namespace + "/" + a }

// nameOf is how the audit topic names it.
func nameOf(a string) string { return load.Namespace + "/" + a }

// query is a filter for dead letters of an address.
func query(a string) string {
	id := a[len(operatorFunction)+1:]
	return url.Values{"function": {load.Namespace + "/" + operatorFunction}, "prefix": {id}, "limit": {"1000"}}.Encode()
}

package adminapi

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/operations"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// addressPage and letterPage are how many addresses and dead letters are looked for together. Letters come with their values.
const addressPage, letterPage = 1000, 100

// bulk is what an operation does: it finds addresses or dead letters, and lets their owners change them, each as a request for it
// alone would.
type bulk struct {
	s  *Server
	in NewOperation
	by sender

	cursor string
	newest map[int32]int64 // the newest dead letter of each partition when the operation began

	preview  preview  // of a dry run
	confirms *preview // of an earlier dry run; nil: none

	mu      sync.Mutex
	missing []Missing
}

// newBulk checks what is asked for, while somebody waits for the answer. It keeps the request, by which allowed identifies its sender again
// before each change.
func (s *Server) newBulk(ctx context.Context, in *NewOperation) (*bulk, error) {
	b := &bulk{s: s, in: *in, by: senderOf(ctx), missing: []Missing{}, preview: preview{seed: maphash.MakeSeed()}}
	b.by.forwarded = false // what it asks for is asked for the first time
	b.by.request = b.by.request.Clone(context.Background())
	b.by.request.Body = nil
	b.by.request.Header.Del(FormHeader) // Else its first change would count for all of them.
	given := 0
	for _, is := range []bool{in.Filter != nil, in.Addresses != nil, in.Letters != nil} {
		if is {
			given++
		}
	}
	switch f := in.Filter; {
	case given != 1:
		return nil, huma.Error422UnprocessableEntity(`the body has to have one of "filter", "addresses" and "letters"`)
	case b.ofLetters() && (in.Addresses != nil || in.Abandon || f != nil && f.Status != ""):
		return nil, huma.Error422UnprocessableEntity(in.Action + ` is for dead letters: they are in "letters", and have neither a status nor a call to abandon`)
	case !b.ofLetters() && (in.Letters != nil || f != nil && (f.Reason != "" || f.From != nil)):
		return nil, huma.Error422UnprocessableEntity(in.Action +
			` is for addresses: they are in "addresses", and a filter selects them by "function", "prefix", "status" and "to"`)
	case f != nil && f.Status == "":
		selected := *f
		selected.Status = string(usualStatus[control.Action(in.Action)])
		b.in.Filter = &selected
	}
	return b, nil
}

// usualStatus are the addresses that an action makes sense for.
var usualStatus = map[control.Action]control.Status{
	control.ActionRetry: control.StatusFailing, control.ActionSkip: control.StatusFailing, control.ActionResume: control.StatusPaused,
}

func (b *bulk) ofLetters() bool { return b.in.Action == "replay" || b.in.Action == "drop" }

// allowed makes the context for what the operation does, as long as who asked for it may do that: a token may be removed meanwhile.
func (b *bulk) allowed(ctx context.Context) (context.Context, error) {
	now, err := b.s.sender(b.by.request)
	if err == nil && now.Role < access.Operate {
		err = fmt.Errorf("the role is %s by now", now.Role)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s may not change anything any more: %w", operations.ErrStop, b.by.Name, err)
	}
	return context.WithValue(ctx, senderKey{}, b.by), nil
}

// Next implements operations.Work.
func (b *bulk) Next(ctx context.Context) (changes []operations.Change, more bool, err error) {
	changes, more, err = b.find(ctx)
	return slices.DeleteFunc(changes, func(c operations.Change) bool { return !b.confirms.permits(c.(interface{ target() target }).target()) }), more, err
}

// note adds to the preview of a dry run.
func (b *bulk) note(t target) {
	if b.in.DryRun {
		b.preview.add(t)
	}
}

func (b *bulk) find(ctx context.Context) (changes []operations.Change, more bool, err error) {
	ctx, err = b.allowed(ctx)
	if err != nil {
		return nil, false, err
	}
	switch {
	case b.in.Addresses != nil:
		for _, a := range b.in.Addresses {
			c := &addressChange{b: b, at: protocol.Address{Type: protocol.SplitTypeName(a.Function), ID: a.ID}}
			if !slices.ContainsFunc(changes, func(other operations.Change) bool { return other.(*addressChange).at == c.at }) {
				changes = append(changes, c)
			}
		}
		return changes, false, nil
	case b.in.Letters != nil:
		all := slices.Clone(b.in.Letters)
		slices.SortFunc(all, func(a, b control.LetterPosition) int { return compareLetters(a, b, true) })
		for _, at := range slices.Compact(all) {
			changes = append(changes, &letterChange{b: b, at: at, lane: "by name"}) // they may be for the same address
		}
		return changes, false, nil
	case b.ofLetters():
		changes, err = b.findLetters(ctx)
	default:
		changes, err = b.findAddresses(ctx)
	}
	return changes, b.cursor != "", err
}

// findAddresses finds a page of addresses. It leaves out by itself those that began to fail later than the filter says: the API cannot
// select them.
func (b *bulk) findAddresses(ctx context.Context) (changes []operations.Change, err error) {
	f := b.in.Filter
	page, err := b.s.addresses(ctx, &AddressesInput{Function: f.Function, Prefix: f.Prefix, Status: f.Status, Limit: addressPage, Cursor: b.cursor})
	if err != nil {
		return nil, err
	}
	for i := range page.Body.Addresses {
		a := &page.Body.Addresses[i]
		if f.To != nil && a.Failure != nil && !a.Failure.First.Before(*f.To) {
			continue
		}
		changes = append(changes, &addressChange{b: b, at: a.Address(), selected: a})
	}
	b.miss(page.Body.Missing)
	b.cursor = page.Body.Cursor
	return changes, nil
}

// findLetters finds the oldest letters first, so that the messages of an address keep their order. A letter that is replayed and fails
// again comes back as a new one: those behind the newest letter of the beginning are left out. Offsets decide that and not times: the
// new letter may come from a worker whose clock is behind, and would be replayed without end.
func (b *bulk) findLetters(ctx context.Context) (changes []operations.Change, err error) {
	if b.newest == nil {
		if err := b.findNewest(ctx); err != nil {
			return nil, err
		}
	}
	f := b.in.Filter
	in := &LettersInput{Function: f.Function, Prefix: f.Prefix, Reason: f.Reason, Cursor: b.cursor, Order: "oldest", Limit: letterPage}
	if f.From != nil {
		in.From = *f.From
	}
	if f.To != nil {
		in.To = *f.To
	}
	page, err := b.s.listLetters(ctx, in)
	if err != nil {
		return nil, err
	}
	b.miss(page.Missing)
	b.cursor = page.Cursor
	for i, l := range page.DeadLetters {
		newest, known := b.newest[l.Partition]
		switch isNew := !known || l.Offset > newest; {
		case isNew && i == len(page.DeadLetters)-1 && b.cursor != "":
			b.cursor = letterCursor(&control.LetterPosition{Partition: l.Partition, Offset: math.MaxInt64 - 1}) // on to the next partition
		case !isNew && l.Treated == nil:
			changes = append(changes, &letterChange{b: b, at: l.LetterPosition, lane: "of " + l.Key})
		}
	}
	return changes, nil
}

// findNewest notes the newest letter of each partition, BEFORE anything is replayed. One row of each partition is enough, so the cursor
// goes on with the next partition.
func (b *bulk) findNewest(ctx context.Context) error {
	b.newest = map[int32]int64{}
	in := &LettersInput{Order: "newest", Limit: 1}
	for {
		page, err := b.s.listLetters(ctx, in)
		if err != nil {
			return err
		}
		b.miss(page.Missing)
		in.Cursor = page.Cursor
		for _, l := range page.DeadLetters {
			b.newest[l.Partition] = l.Offset
			in.Cursor = letterCursor(&control.LetterPosition{Partition: l.Partition}) // on to the next partition
		}
		if page.Cursor == "" {
			return nil
		}
	}
}

// miss notes what an answer does not have. A worker that is away misses from every page.
func (b *bulk) miss(more []Missing) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range more {
		if !slices.ContainsFunc(b.missing, func(k Missing) bool { return k.Worker == m.Worker && slices.Equal(k.Partitions, m.Partitions) }) {
			b.missing = append(b.missing, m)
		}
	}
}

func (b *bulk) missingNow() []Missing {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.missing)
}

// addressChange is a change of one address.
type addressChange struct {
	b        *bulk
	at       protocol.Address
	selected *control.Address // as the filter has found it; nil: it was named
}

// Lane implements operations.Change.
func (*addressChange) Lane() string { return "" }

func (c *addressChange) target() target { return target{address: c.at} }

// Make implements operations.Change.
func (c *addressChange) Make(ctx context.Context) error {
	ctx, err := c.b.allowed(ctx)
	if err != nil {
		return err
	}
	match := ""
	if c.b.in.Action == string(control.ActionSkip) && (c.selected != nil || c.b.in.DryRun || c.b.confirms != nil) {
		match, err = c.firstInput(ctx)
		if err != nil {
			return verdict(err)
		}
		if !c.b.confirms.permits(target{address: c.at, message: match}) || c.selected != nil && !c.isAsSelected(ctx) {
			return operations.ErrSettled
		}
	}
	in := ChangeInput{DryRun: c.b.in.DryRun, Abandon: c.b.in.Abandon}
	path := c.path(url.Values{"dryRun": {strconv.FormatBool(in.DryRun)}, "abandon": {strconv.FormatBool(in.Abandon)}}, c.b.in.Action)
	q := question{method: http.MethodPost, path: path, limit: changeTime, match: match}
	_, err = atOwnerOf(ctx, c.b.s, c.at, q, func(ctx context.Context) (control.Committed, error) {
		return bodyOf(c.b.s.makeChange(context.WithValue(ctx, addressKey{}, c.at), in, control.Change{Action: control.Action(c.b.in.Action), Match: match}))
	})
	switch {
	case err == nil:
		c.b.note(c.target())
		if match != "" {
			c.b.note(target{address: c.at, message: match})
		}
		return nil
	case c.isSettled(ctx, err, match):
		return operations.ErrSettled
	}
	return verdict(err)
}

// isSettled tells from an error that the address had no need of the change any more.
func (c *addressChange) isSettled(ctx context.Context, err error, match string) bool {
	switch status, _ := statusOf(err); {
	case status == http.StatusNotFound:
		return c.b.in.Action == string(control.ActionRetry) // it does not fail
	case status != http.StatusConflict:
		return false
	}
	switch control.Action(c.b.in.Action) {
	case control.ActionPause:
		return true
	case control.ActionResume:
		now, err := c.now(ctx)
		return err == nil && now.Status != control.StatusPaused // otherwise its function is paused
	case control.ActionSkip:
		first, err := c.firstInput(ctx)
		return err == nil && match != "" && first != match // otherwise its call has several messages
	}
	return false
}

// isAsSelected reports whether an address is still as the filter has found it. It may have recovered, and fail over another message.
func (c *addressChange) isAsSelected(ctx context.Context) bool {
	now, err := c.now(ctx)
	if err != nil || now.Status != c.selected.Status {
		return err != nil // the change will say why
	}
	return now.Failure == nil || c.selected.Failure == nil || now.Failure.First.Equal(c.selected.Failure.First)
}

func (c *addressChange) now(ctx context.Context) (control.Address, error) {
	return atOwnerOf(ctx, c.b.s, c.at, list(c.path(nil)), func(ctx context.Context) (control.Address, error) {
		a, err := c.b.s.worker.Address(ctx, c.at)
		if err != nil {
			err = problem(quoted(c.at), err)
		}
		return a, err
	})
}

// noInput is an ETag that no message has.
const noInput = "none"

// firstInput is the ETag of the first message that waits. It has to be read BEFORE the status: then a message that is the first one at
// both times, and when it is skipped, is the one that the status is about.
func (c *addressChange) firstInput(ctx context.Context) (etag string, err error) {
	first, err := atOwnerOf(ctx, c.b.s, c.at, list(c.path(url.Values{"limit": {"1"}}, "inputs")), func(ctx context.Context) (all InputList, err error) {
		all.Inputs, err = c.b.s.worker.Inputs(ctx, c.at, 1)
		if err != nil {
			err = problem("inputs of "+quoted(c.at), err)
		}
		return all, err
	})
	if err != nil || len(first.Inputs) == 0 {
		return noInput, err
	}
	return first.Inputs[0].ETag, nil
}

// path is where another worker is asked for the address.
func (c *addressChange) path(more url.Values, parts ...string) string {
	path, query := AddressPath(c.at, parts...)
	maps.Copy(query, more)
	return Prefix + path + "?" + query.Encode()
}

func (c *addressChange) failed(err error) OperationFailure {
	status, reason := statusOf(err)
	return OperationFailure{Address: &AddressName{c.at.Type.String(), c.at.ID}, Status: status, Reason: reason}
}

// letterChange is what becomes of one dead letter.
type letterChange struct {
	b    *bulk
	at   control.LetterPosition
	lane string
}

// Lane implements operations.Change.
func (c *letterChange) Lane() string { return c.lane }

func (c *letterChange) target() target { return target{letter: c.at} }

// Make implements operations.Change.
func (c *letterChange) Make(ctx context.Context) error {
	ctx, err := c.b.allowed(ctx)
	if err != nil {
		return err
	}
	path := fmt.Sprintf("%s/dead-letters/%s/%s?dryRun=%t", Prefix, c.at, c.b.in.Action, c.b.in.DryRun)
	owned, q := control.LetterAddress(c.at.Partition), question{method: http.MethodPost, path: path, limit: changeTime}
	_, err = atOwnerOf(ctx, c.b.s, owned, q, func(ctx context.Context) (control.Committed, error) {
		return bodyOf(c.b.s.changeLetter(ctx, &LetterInput{c.at.Partition, c.at.Offset, c.b.in.DryRun}, c.b.in.Action))
	})
	if err == nil {
		c.b.note(c.target())
		return nil
	}
	if status, _ := statusOf(err); status == http.StatusConflict && c.b.in.Letters == nil {
		return operations.ErrSettled // somebody else has replayed or dropped it since it was found
	}
	return verdict(err)
}

func (c *letterChange) failed(err error) OperationFailure {
	status, reason := statusOf(err)
	return OperationFailure{Letter: &c.at, Status: status, Reason: reason}
}

// verdict tells from the error of a change what the operation does next. Without the right to change something all other changes would fail
// too, so it stops. What is not possible now is tried again.
func verdict(err error) error {
	switch status, _ := statusOf(err); status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w: %w", operations.ErrStop, err)
	case http.StatusServiceUnavailable:
		return fmt.Errorf("%w: %w", operations.ErrNotNow, err)
	}
	return err
}

// bodyOf is what a handler of this worker would have sent.
func bodyOf[T any](answer *body[T], err error) (content T, _ error) {
	if err != nil {
		return content, err
	}
	return answer.Body, nil
}

// atOwnerOf asks the worker that owns an address: this one by local, another one by a request. It is toOwner for what an operation asks for,
// of which there is no request that could be forwarded.
func atOwnerOf[T any](ctx context.Context, s *Server, a protocol.Address, q question, local func(context.Context) (T, error)) (found T, err error) {
	limited, cancel := context.WithTimeout(ctx, q.limit)
	defer cancel()
	owner, err := s.ownerOf(limited, a, quoted(a))
	if err != nil {
		return found, err
	}
	if owner.Self {
		return local(limited)
	}
	found, err = get[T](limited, s, owner, q)
	var answer huma.StatusError
	if err != nil && !errors.As(err, &answer) {
		err = unreachable(q.method, owner, err)
	}
	return found, err
}

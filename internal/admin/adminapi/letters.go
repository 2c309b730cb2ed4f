package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// LettersInput are the parameters of /dead-letters.
type LettersInput struct {
	Function string    `query:"function" doc:"Only inputs of this function, namespace/name" pattern:"/" patternDescription:"namespace/name"`
	Prefix   string    `query:"prefix" doc:"Only those whose key begins with this"`
	Reason   string    `query:"reason" doc:"Only those with this reason"`
	From     time.Time `query:"from" doc:"Only those dead-lettered at this time or later"`
	To       time.Time `query:"to" doc:"Only those dead-lettered before this time"`
	Cursor   string    `query:"cursor" doc:"The cursor of the answer before; empty for the first one"`
	Order    string    `query:"order" doc:"Which dead letters of a partition come first" enum:"newest,oldest" default:"newest"`
	Limit    int       `query:"limit" doc:"Most dead letters in the answer" minimum:"1" maximum:"1000" default:"100"`
}

// LetterList is the answer of /dead-letters.
type LetterList struct {
	DeadLetters []control.DeadLetter `json:"deadLetters" nullable:"false"`
	Cursor      string               `json:"cursor,omitempty" doc:"Where the next page begins; absent on the last page. A page that took too long is shorter, and may be empty"`
	Missing     []Missing            `json:"missing" nullable:"false"`
}

// LetterInput names a dead letter.
type LetterInput struct {
	Partition int32 `path:"partition" minimum:"0" maximum:"2147483647" doc:"Partition of the dead-letter topic"`
	Offset    int64 `path:"offset" minimum:"0" doc:"Offset in it"`
	DryRun    bool  `query:"dryRun" doc:"Check everything and change nothing"`
}

func (s *Server) addLetters() {
	huma.Register(s.api, s.read("listDeadLetters", "/dead-letters", "The dead letters, with their reasons", access.View),
		func(ctx context.Context, in *LettersInput) (*body[LetterList], error) {
			answer, err := s.listLetters(ctx, in)
			return &body[LetterList]{answer}, err
		})
	for action, summary := range map[string]string{
		"replay": "Send a dead letter to its function again, once",
		"drop":   "Note that a dead letter is not to be replayed",
	} {
		op := s.read(action+"DeadLetter", "/dead-letters/{partition}/{offset}/"+action, summary, access.Operate)
		op.Method, op.Middlewares = http.MethodPost, append(op.Middlewares, s.atLetterOwner)
		huma.Register(s.api, op, func(ctx context.Context, in *LetterInput) (*body[control.Committed], error) {
			return s.changeLetter(ctx, in, action)
		})
	}
}

// atLetterOwner lets the worker answer that has the letter's partition.
func (s *Server) atLetterOwner(ctx huma.Context, next func(huma.Context)) {
	partition, err := strconv.ParseInt(ctx.Param("partition"), 10, 32)
	if err != nil {
		next(ctx) // where the parameters are checked
		return
	}
	s.toOwner(ctx, control.LetterAddress(int32(partition)), "dead letters of partition "+ctx.Param("partition"), next)
}

// changeLetter replays or drops a dead letter of which this worker has the partition.
func (s *Server) changeLetter(ctx context.Context, in *LetterInput, action string) (*body[control.Committed], error) {
	from := senderOf(ctx)
	limited, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	change := s.worker.ReplayLetter
	if action == "drop" {
		change = s.worker.DropLetter
	}
	at := control.LetterPosition{Partition: in.Partition, Offset: in.Offset}
	done, err := change(limited, at, control.Change{DryRun: in.DryRun, Caller: from.Name, From: from.address})
	if err != nil {
		return nil, conflict(action+" dead letter "+at.String(), err)
	}
	return &body[control.Committed]{done}, nil
}

// listLetters answers requests, and is how the status and operations look for dead letters. Each worker reads the partitions of the topic
// that belong to it by control.LetterAddress.
func (s *Server) listLetters(ctx context.Context, in *LettersInput) (LetterList, error) {
	q, err := in.query()
	if err != nil {
		return LetterList{}, err
	}
	parts, missing, err := ask(ctx, s, list(Prefix+"/dead-letters?"+in.encode()), func(ctx context.Context) (LetterList, error) {
		page, err := s.worker.DeadLetters(ctx, q)
		for i := range page.Letters {
			if at := page.Letters[i].Timestamp; at != nil && at.Year() > 9999 { // which JSON cannot have, so that there would be no list
				page.Letters[i].Timestamp = nil
			}
		}
		shown := s.shownTo(ctx)
		own := LetterList{DeadLetters: append([]control.DeadLetter{}, page.Letters...), Cursor: letterCursor(page.Next)}
		for i := range own.DeadLetters {
			shown.add(&own.DeadLetters[i].Value)
			own.DeadLetters[i].Decoded = shown.decoded(own.DeadLetters[i].Decoded)
			own.DeadLetters[i].Headers = shown.headers(own.DeadLetters[i].Headers)
		}
		return own, err
	})
	if err != nil {
		return LetterList{}, err
	}
	all := merger[control.DeadLetter, control.LetterPosition]{
		place:   func(l control.DeadLetter) control.LetterPosition { return l.LetterPosition },
		compare: func(a, b control.LetterPosition) int { return compareLetters(a, b, q.Oldest) },
	}
	for _, p := range parts {
		next, err := parseLetterCursor(p.list.Cursor)
		if err != nil {
			return LetterList{}, err
		}
		all.add(p.list.DeadLetters, next)
	}
	rows, end := all.page(in.Limit)
	return LetterList{rows, letterCursor(end), missing}, nil
}

// compareLetters orders dead letters by partition, and in it by age.
func compareLetters(a, b control.LetterPosition, oldestFirst bool) int {
	if !oldestFirst {
		a.Offset, b.Offset = b.Offset, a.Offset
	}
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

func (in *LettersInput) query() (control.LetterQuery, error) {
	after, err := parseLetterCursor(in.Cursor)
	q := control.LetterQuery{Prefix: in.Prefix, Reason: in.Reason, From: in.From, To: in.To, Oldest: in.Order == "oldest",
		After: after, Limit: in.Limit, Until: time.Now().Add(searchTime)}
	if in.Function != "" {
		q.Function = protocol.SplitTypeName(in.Function)
	}
	return q, err
}

// encode is the query by which other workers look for the same.
func (in *LettersInput) encode() string {
	values := url.Values{"limit": {strconv.Itoa(in.Limit)}, "order": {in.Order}}
	for name, value := range map[string]string{"function": in.Function, "prefix": in.Prefix, "reason": in.Reason, "cursor": in.Cursor} {
		if value != "" {
			values.Set(name, value)
		}
	}
	for name, at := range map[string]time.Time{"from": in.From, "to": in.To} {
		if !at.IsZero() {
			values.Set(name, at.Format(time.RFC3339Nano))
		}
	}
	return values.Encode()
}

// letterCursor is where a page ends.
func letterCursor(at *control.LetterPosition) string {
	if at == nil {
		return ""
	}
	return fmt.Sprintf("1-%d-%d", at.Partition, at.Offset)
}

// parseLetterCursor is the reverse of letterCursor.
func parseLetterCursor(cursor string) (*control.LetterPosition, error) {
	if cursor == "" {
		return nil, nil
	}
	at := &control.LetterPosition{}
	_, err := fmt.Sscanf(strings.ReplaceAll(cursor, "-", " "), "1 %d %d", &at.Partition, &at.Offset)
	if err != nil || letterCursor(at) != cursor {
		return nil, huma.Error422UnprocessableEntity(fmt.Sprintf("cursor %q is none that an answer had: leave it out to begin anew", cursor))
	}
	return at, nil
}

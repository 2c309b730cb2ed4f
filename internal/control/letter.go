package control

import (
	"context"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// DeadLetters are the records of the dead-letter topic, as a worker answers for them. Each partition of the topic belongs to the
// worker that owns LetterAddress of it.
type DeadLetters interface {
	// DeadLetters lists dead letters of the partitions that belong to this worker, one partition after the other.
	DeadLetters(ctx context.Context, q LetterQuery) (LetterPage, error)
	// ReplayLetter sends what a dead letter is of to its function again, behind the messages that came meanwhile. It returns once that is
	// committed. A letter is replayed or dropped once: after that the error is ErrConflict.
	ReplayLetter(ctx context.Context, at LetterPosition, by Change) (Committed, error)
	// DropLetter notes that a dead letter is not to be replayed. It stays in the topic.
	DropLetter(ctx context.Context, at LetterPosition, by Change) (Committed, error)
}

// What a Change does to a dead letter. ReplayLetter and DropLetter set it; of the rest of a Change they use who asks, and DryRun.
const (
	ActionReplayLetter Action = "replay-letter"
	ActionDropLetter   Action = "drop-letter"
)

// LetterPosition is the place of a dead letter in its topic.
type LetterPosition struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

// String is partition/offset.
func (p LetterPosition) String() string { return fmt.Sprintf("%d/%d", p.Partition, p.Offset) }

// LetterAddress is the address whose owner answers for a partition of the dead-letter topic. No function has it.
func LetterAddress(partition int32) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "statefun-kafka", Name: "dead-letter"}, ID: fmt.Sprint("dead-letter/", partition)}
}

// DeadLetter is a record or a message that was given up.
type DeadLetter struct {
	LetterPosition
	Time      time.Time       `json:"time" doc:"When it was dead-lettered"`
	Reason    string          `json:"reason" doc:"One word; the manual lists them"`
	Detail    string          `json:"detail" doc:"The error"`
	Function  string          `json:"function,omitempty" doc:"namespace/name of the function that an input was for"`
	Key       string          `json:"key" doc:"Id of the address, or key of the record"`
	Egress    string          `json:"egress,omitempty" doc:"Egress or sink that a message was for"`
	From      string          `json:"from,omitempty" doc:"Address of the function that sent an input"`
	Origin    *Origin         `json:"origin,omitempty" doc:"The ingress record that it was, if it was one"`
	TableRow  bool            `json:"tableRow,omitempty" doc:"Whether that record is a row of a table, a topic with first: true"`
	Timestamp *time.Time      `json:"timestamp,omitempty" doc:"Time of the ingress record, if it is known"`
	Failures  *LetterFailures `json:"failures,omitempty" doc:"The attempts that failed before a message was dead-lettered"`
	Headers   []Header        `json:"headers" doc:"Those of the record, without the ones that say why it is here"`
	Value     Value           `json:"value"`
	Decoded   *Decoded        `json:"decoded,omitempty" doc:"Key and value of an ingress record that has a schema"`
	Treated   *Treated        `json:"treated,omitempty" doc:"What has become of it; absent if nothing has"`
}

// Decoded is what the key and the value of a record are by their schemas.
type Decoded struct {
	Key         string `json:"key,omitempty" doc:"The id that the key stands for; absent if it has no schema or cannot be decoded"`
	KeySchema   string `json:"keySchema,omitempty" doc:"Id of the key's schema"`
	Value       string `json:"value,omitempty" doc:"The value as JSON text; absent if it has no schema, cannot be decoded or may not be shown"`
	ValueSchema string `json:"valueSchema,omitempty" doc:"Id of the value's schema"`
	Unavailable string `json:"unavailable,omitempty" doc:"Why the registry has not given a schema in time"`
}

// ShownKey is the key for people: decoded, if it has a schema.
func (l *DeadLetter) ShownKey() string {
	if l.Decoded != nil && l.Decoded.Key != "" {
		return l.Decoded.Key
	}
	return l.Key
}

// LetterFailures are the attempts that failed before a message was given up.
type LetterFailures struct {
	Attempts   int       `json:"attempts"`
	First      time.Time `json:"first" doc:"When the first of them failed"`
	FirstError string    `json:"firstError"`
	Last       time.Time `json:"last" doc:"When the last of them failed"`
	LastError  string    `json:"lastError"`
}

// Header is a header of a record.
type Header struct {
	Key   string `json:"key"`
	Value []byte `json:"value" nullable:"true" doc:"In base64; null for a header without a value, and for who may not see it"`
}

// Treated says what has become of a dead letter.
type Treated struct {
	Action Action    `json:"action" enum:"replay-letter,drop-letter"`
	Time   time.Time `json:"time"`
	By     string    `json:"by" doc:"Who asked for it"`
}

// LetterQuery selects dead letters.
type LetterQuery struct {
	Function protocol.TypeName // that a message was for; the zero value: all letters
	Prefix   string            // of the key
	Reason   string            // empty: all
	From, To time.Time         // when they were given up: From inclusive, To exclusive; zero: no bound
	Oldest   bool              // the oldest of a partition first, else the newest
	After    *LetterPosition   // the Next of the page before; nil: from the beginning
	Limit    int
	Until    time.Time // when to stop looking and return what was found
}

// LetterPage is a part of a list of dead letters.
type LetterPage struct {
	Letters []DeadLetter
	// Next is where the next page begins; nil means that this page is the last one. A page that ran out of time has Next and may be
	// empty. It may be the place of no letter.
	Next *LetterPosition
}

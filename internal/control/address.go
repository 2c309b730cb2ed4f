package control

import (
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Status says what an address is doing.
type Status string

// The status of an address.
const (
	StatusIdle    Status = "idle"    // nothing waits
	StatusWaiting Status = "waiting" // messages wait for their turn, or for their endpoint
	StatusCalling Status = "calling" // a call is in flight
	StatusFailing Status = "failing" // the last attempt failed
	StatusPaused  Status = "paused"  // an operator has paused it
)

// MostHeldCounted is where the count of an address's held messages ends, because it reads their rows.
const MostHeldCounted = 10_000

// Address describes one address.
type Address struct {
	Function      string     `json:"function" doc:"namespace/name"`
	ID            string     `json:"id"`
	Partition     int32      `json:"partition"`
	Status        Status     `json:"status" enum:"idle,waiting,calling,failing,paused"`
	WaitingInputs int        `json:"waitingInputs" doc:"Inputs that are not done, those in the call included"`
	HeldMessages  int        `json:"heldMessages,omitempty" doc:"Further messages, which wait on disk behind a timer, an expiry or the watermark. The count ends at 10,000, and lists leave it out"`
	CallBegan     *time.Time `json:"callBegan,omitempty" doc:"When the call in flight began"`
	Failure       *Failure   `json:"failure,omitempty" doc:"Why the last attempt failed"`
	NextTry       *time.Time `json:"nextTry,omitempty" doc:"When the address is called again"`
}

// Address is the address that a describes.
func (a Address) Address() protocol.Address {
	return protocol.Address{Type: protocol.SplitTypeName(a.Function), ID: a.ID}
}

// Failure is a row of failed attempts.
type Failure struct {
	First    time.Time `json:"first" doc:"When the first of these attempts failed"`
	Last     time.Time `json:"last" doc:"When the last one failed"`
	Attempts int       `json:"attempts" doc:"How many failed in a row"`
	Kind     string    `json:"kind" doc:"What went wrong, as in the metric statefun_invoker_failures_total"`
	Status   int       `json:"status,omitempty" doc:"HTTP status of the answer"`
	Error    string    `json:"error" doc:"The error, with the start of the answer's body for who may see values"`
}

// Input is a message that waits for an address.
type Input struct {
	Sequence int       `json:"sequence" doc:"Place in the queue, from 0"`
	InCall   bool      `json:"inCall" doc:"Whether the call in flight has it"`
	Arrived  time.Time `json:"arrived"`
	From     string    `json:"from,omitempty" doc:"Address of the function that sent it; absent for a record of an ingress"`
	Origin   *Origin   `json:"origin,omitempty" doc:"The ingress record, if it is still known"`
	Value    Value     `json:"value"`
	ETag     string    `json:"etag,omitempty" doc:"Identifies the message; send it as If-Match to skip only what you have seen"`
}

// Origin is where an ingress record lies.
type Origin struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// Value is a typed value.
type Value struct {
	Type  string `json:"type" doc:"Type name, as the function declares it"`
	Size  int    `json:"size" doc:"Bytes"`
	Bytes []byte `json:"bytes,omitempty" doc:"The value in base64; absent if it may not be shown"`
	Text  string `json:"text,omitempty" doc:"The value as text, if the type is known or the bytes are text"`
}

// StateValue is one value of an address' state.
type StateValue struct {
	Name    string     `json:"name"`
	Value   Value      `json:"value" doc:"A map has the type statefun.kafka.map[KEY]ENTRY, and neither bytes nor an ETag: list its entries"`
	Expires *time.Time `json:"expires,omitempty"`
	Expired bool       `json:"expired,omitempty" doc:"The value has expired, but a message that waits will still get it"`
	ETag    string     `json:"etag" doc:"Changes with the value; send it as If-Match to change only what you have seen"`
}

// WithoutExpired returns the values that a new message would get.
func WithoutExpired(values []StateValue) []StateValue {
	return slices.DeleteFunc(slices.Clone(values), func(v StateValue) bool { return v.Expired })
}

// Timer is a delayed message that is not due yet.
type Timer struct {
	Due    time.Time `json:"due"`
	Token  string    `json:"token,omitempty" doc:"Cancellation token"`
	Target string    `json:"target" doc:"Address that it is for"`
	Value  Value     `json:"value"`
}

// AddressQuery selects addresses.
type AddressQuery struct {
	Function protocol.TypeName // the zero value: all functions
	Prefix   string            // of the id
	Status   Status            // empty: every address that has state, messages or a failure
	After    *protocol.Address // the last address of the page before; nil: from the beginning
	Limit    int
	Until    time.Time // when to stop looking and return what was found
}

// AddressPage is a part of a list of addresses.
type AddressPage struct {
	Addresses []Address
	// Next is where the next page begins; nil means that this page is the last one. A page that ran out of time has Next and may
	// be empty.
	Next *protocol.Address
}

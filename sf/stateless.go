package sf

import (
	"database/sql"
	"reflect"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file has the inputs that decide how a function is called. Such a function has no states.

// Windows makes a function add up the messages M of each id by their times. V is the value of a
// window, which begins as the zero value and is stored as JSON. The results go to the handler that
// takes a [Window] of V. The messages come from an [In] or a [To], and need no handler.
//
// [statefun.Windows] has all rules. Durations are whole milliseconds.
type Windows[M, V any] struct {
	// Size is the length of a window.
	Size time.Duration
	// Every is the distance between the starts of windows that overlap. The default is Size.
	Every time.Duration
	// Add adds a message to the value of a window. It must not change the message, nor keep a part of the value.
	Add func(value *V, message M) error
	// Time returns the time of a message. The default is [Context.Time].
	Time func(message M) time.Time
	// Grace is how long after its end a window closes. The default is five seconds.
	Grace time.Duration
	// Keep is how long a late message can correct a closed window. By default, closed windows stay.
	Keep time.Duration
	// Early asks for results of an open window, so long after a change.
	Early time.Duration
	// Parts gives each window a Part, so that a message after Keep replaces no total.
	Parts bool
}

func (Windows[M, V]) windowOf() reflect.Type { return reflect.TypeFor[M]() }

func (w Windows[M, V]) bindInput(f *function) {
	f.checkMessage(reflect.TypeFor[M]())
	f.checkJSON(reflect.TypeFor[V](), ofState)
	f.UseOfTime = "a window"
	f.builder.Require("map-state")
	if w.Add == nil {
		f.refuse("sf.Windows needs Add, which adds a message to the value of a window")
		w.Add = func(*V, M) error { return nil } // The other settings are still checked.
	}
	message := readType[M](f.builder.Name)
	for _, in := range f.inputs {
		if _, isTopic := in.(interface{ readsTopic() }); isTopic {
			message = outsideType[M](f.builder.Name)
		}
	}
	f.setStateless(statefun.Windows[M, V]{
		Message: message, Size: w.Size, Every: w.Every, Add: w.Add, Time: w.Time, Grace: w.Grace, Keep: w.Keep,
		Early: w.Early, Parts: w.Parts, Result: statelessHandler[Window[V]](f, "sf.Windows"),
	}.Function(f.Name))
}

// checkWindowsHaveMessages must wait until all functions have their fields and inputs.
func (f *function) checkWindowsHaveMessages() {
	if f.windowOf != nil && !f.hasWindowSender {
		f.refuse("nothing sends %s to its windows: add an input such as sf.In, or a sender's field such as sf.To", f.windowOf)
	}
}

func statelessHandler[M any](f *function, sender string) func(*statefun.Context, M) error {
	var call func(*Context, M) error
	if h := f.use(sender, reflect.TypeFor[M]()); h != nil {
		f.refuseReply(h, sender)
		call = callOf[M](f, h)
	}
	return func(sdk *statefun.Context, message M) error {
		return f.run(sdk, func(ctx *Context) error { return call(ctx, message) })
	}
}

func (f *function) setStateless(code statefun.Function) {
	if f.stateless.Invoke != nil {
		f.refuse("a function can have only one sf.Windows or sf.Batch: add a function for the other one")
	}
	f.stateless = code
}

// Batch gives many records of one partition, with or without keys, to the handler that takes a slice
// of [Record] of M. A repeated call may have more or fewer records. What the handler sends takes
// effect once. For a database, see [Once].
type Batch[M any] struct {
	// Topic, SkipTombstones and the formats are those of [In].
	Topic                  string
	SkipTombstones         bool
	KeyFormat, ValueFormat Format
	// Size is how many records a batch has at most, up to 20,000. The default is 1,000.
	Size int
	// Wait is how long the first record waits for Size records, up to 30 seconds. By default it does not wait.
	Wait time.Duration
	// DropUntaken drops the replies of other programs, which otherwise become dead letters.
	DropUntaken bool
}

const (
	largestBatch = 20_000
	longestWait  = 30 * time.Second
)

func (b Batch[M]) bindInput(f *function) {
	f.checkMessage(reflect.TypeFor[M]())
	if b.Size < 0 || b.Size > largestBatch || b.Wait > longestWait || !isWholeMilliseconds(b.Wait) {
		f.refuse("sf.Batch has the Size %d and the Wait %s: it takes up to %d records, and whole milliseconds up to %s", b.Size, b.Wait, largestBatch, longestWait)
	}
	topic := In[M]{Topic: b.Topic, SkipTombstones: b.SkipTombstones, KeyFormat: b.KeyFormat, ValueFormat: b.ValueFormat}.addTopic(f)
	topic.Batch = &plan.Batch{Size: b.Size, Wait: b.Wait}
	f.builder.Require("batches")
	if f.batchOf == reflect.TypeFor[M]() { // A further topic has the same handler.
		return
	}
	f.batchOf = reflect.TypeFor[M]()
	f.setStateless(statefun.Batches[M]{
		Message: outsideType[M](f.builder.Name), Handle: statelessHandler[[]Record[M]](f, "sf.Batch"), DropUntaken: b.DropUntaken,
	}.Function(f.Name))
}

// Once writes each record of a [Batch] to PostgreSQL or SQLite once, however often the call is
// repeated. It begins a transaction, and calls write with the records that the database lacks. It
// commits their offsets together with the rows. An error fails the call, even if the handler ignores
// it. [statefun.Once] has all rules.
func Once[M any](ctx *Context, db *sql.DB, records []Record[M], write func(tx Tx, fresh []Record[M]) error) error {
	return statefun.Once(ctx.sdk, db, records, write)
}

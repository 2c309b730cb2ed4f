package workflow

import (
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
)

// This file has the fields that take and send messages and records.

// A Signal is a field that receives messages M for a run. They come from an input, such as [sf.In] or
// [sf.Web], or from a field of another function or workflow. A signal waits until the code receives it,
// also one that comes before the start.
type Signal[M any] struct{ signal runs.Signal }

// Receive waits for the next signal.
func (s Signal[M]) Receive(ctx *Context) (M, error) {
	ctx.scope.CheckReceive(&s.signal)
	return s.Next(ctx).Get(ctx)
}

// Next is Receive as a Future. It takes a signal only while the code waits for it, so a Future that has
// lost a [Select] takes none away from a later one.
func (s Signal[M]) Next(ctx *Context) *Future[M] { return &Future[M]{ctx.scope.Receive(&s.signal)} }

func (*Signal[M]) takes() reflect.Type { return reflect.TypeFor[M]() }

func (s *Signal[M]) bind(d *declaration, declared reflect.StructField) {
	d.CheckTags(declared)
	s.signal = runs.Signal{Owner: d.engine, Type: d.Message(s.takes())}
}

// To is a field that sends messages M to the function or the workflow S, exactly once. For S of another
// program, see [sf.Remote]. A run that such a message starts goes on by itself.
type To[S, M any] struct{ way runs.Way }

// Send sends a message to the address with that id. The error says that ctx is over, and nothing was sent.
func (t To[S, M]) Send(ctx *Context, id string, message M) error {
	return ctx.scope.Send(&t.way, id, valueOf(&message)).Err()
}

func (t *To[S, M]) bind(d *declaration, declared reflect.StructField) {
	t.way, _ = connect[S, M](d, declared, nil)
}

func connect[S, M any](d *declaration, declared reflect.StructField, reply reflect.Type) (runs.Way, *plan.Function) {
	receiver := d.Connect(declared, &sf.To[S, M]{}, reply)
	way := runs.Way{Owner: d.engine, Receiver: receiver.Name, Message: d.Message(reflect.TypeFor[M]())}
	if reply != nil {
		way.Reply = d.resultType(reply)
		d.engine.Replies[way.Reply.Name] = way.Reply
	}
	if f := receiver.Function; f != nil && f.Workflow != nil {
		way.Version = f.Workflow.VersionFor(way.Message.Name)
	}
	return way, receiver.Function
}

// A Call is a field that sends messages M to the function S, and waits for its reply R. For S of another
// program, see [sf.Remote].
//
// The function must not act on the outside world by itself, because its message may not be committed yet.
// Use a [Step] for that. Only a timeout ends the wait for a function that never replies.
type Call[S, M, R any] struct{ way runs.Way }

// Run is Start and Get.
func (c Call[S, M, R]) Run(ctx *Context, id string, message M) (R, error) {
	return c.Start(ctx, id, message).Get(ctx)
}

// Start sends a message to the address with that id.
func (c Call[S, M, R]) Start(ctx *Context, id string, message M) *Future[R] {
	return &Future[R]{ctx.scope.Send(&c.way, id, valueOf(&message))}
}

func (c *Call[S, M, R]) bind(d *declaration, declared reflect.StructField) {
	var receiver *plan.Function
	c.way, receiver = connect[S, M](d, declared, reflect.TypeFor[R]())
	if receiver != nil && receiver.Workflow != nil {
		d.refuse("%s calls the workflow %s: use workflow.Child", d.nameOf(declared), receiver.Name)
	}
}

// A Child is a field that starts runs of the workflow W with In, and waits for their results. Out is [Done]
// for a workflow that returns only an error. For W of another program or language, see [sf.Remote].
//
// If the parent fails or is cancelled, its children are cancelled and awaited before it undoes anything,
// and so are their attempts under way. Otherwise a child goes on, also after a timeout of the
// parent's wait.
//
// An id has one run, so the same start gets the same result. But if this run has seen a child fail, a
// further start of that id runs the child again.
type Child[W, In, Out any] struct{ way runs.Way }

// Run is Start and Get.
func (c Child[W, In, Out]) Run(ctx *Context, id string, start In) (Out, error) {
	return c.Start(ctx, id, start).Get(ctx)
}

// Start starts the run with that id.
func (c Child[W, In, Out]) Start(ctx *Context, id string, start In) *Future[Out] {
	return &Future[Out]{ctx.scope.Send(&c.way, id, valueOf(&start))}
}

func (c *Child[W, In, Out]) bind(d *declaration, declared reflect.StructField) {
	var child *plan.Function
	c.way, child = connect[W, In](d, declared, reflect.TypeFor[Out]())
	c.way.IsChild = true
	switch name := d.nameOf(declared); {
	case child == nil:
	case child.Workflow == nil:
		d.refuse("%s has the function %s as its child: use workflow.Call", name, child.Name)
	case c.way.Version == 0:
		d.refuse("%s sends %s, which starts no run of %s: for a signal, use workflow.To", name, reflect.TypeFor[In](), child.Name)
	case resultOf(child.Workflow.Versions[c.way.Version]) != reflect.TypeFor[Out]():
		d.refuse("%s waits for %s, but %s returns %s for that start: write the same type in both places. "+
			"If a new version returns another type, give it another start too",
			name, reflect.TypeFor[Out](), child.Name, resultOf(child.Workflow.Versions[c.way.Version]))
	}
}

func resultOf(v *runs.Version) reflect.Type {
	if v.Result == nil {
		return doneType
	}
	return v.Result.Go
}

// Out is a field that writes to the topic in its tag `topic:"NAME"`, exactly once, as [sf.Out] does. The
// errors of its methods say that ctx is over, and nothing was written.
type Out[T any] struct{ output runs.Output }

// Publish writes a record whose key is the id of the run.
func (out Out[T]) Publish(ctx *Context, value T, headers ...sf.Header) error {
	return out.PublishWithKey(ctx, ctx.ID(), value, headers...)
}

// PublishWithKey writes a record with another key. With the empty key, it has none.
func (out Out[T]) PublishWithKey(ctx *Context, key string, value T, headers ...sf.Header) error {
	return ctx.scope.Publish(&out.output, key, valueOf(&value), headers)
}

// Delete writes a tombstone, which deletes the key from a compacted topic.
func (out Out[T]) Delete(ctx *Context, key string, headers ...sf.Header) error {
	return ctx.scope.Publish(&out.output, key, reflect.Value{}, headers)
}

func (out *Out[T]) bind(d *declaration, declared reflect.StructField) {
	out.output = d.Publish(declared, &sf.Out[T]{})
	out.output.Owner = d.engine
}

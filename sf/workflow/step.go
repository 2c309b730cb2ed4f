package workflow

import (
	"context"
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
)

// A Step is a field with a function that may use any database, service or clock. [Do] or [DoWith] gives it
// that function. In and Out travel as JSON.
//
// The function runs after the commit, at least once, and perhaps in another process: give [Key] to the
// service that it calls. After an error or a panic, the step gets another attempt, unless the error comes
// from [NewError] or [sf.Invalid]. An error of [sf.Busy] counts as no attempt.
//
// The tag has the name of the step, which stands in journals and in keys, and may have options, as in
// `step:"charge,attempts=5,timeout=30s"`:
//
//	attempts=N        how often the function may fail; by default, until it succeeds or returns a [NewError]
//	pause=1s          the time after the first failure, which doubles with each further one
//	longestPause=1m   the limit of that time
//	timeout=10m       the deadline of one attempt
//	concurrent=100    how many attempts run at once
//	losses=5          how many lost attempts, as in a crash, count as one failure
//	cancellable       the context of an attempt is cancelled once the step's Context is over
//
// A name belongs to one step of the application. To share a step and its limit among workflows, give their
// fields the same value of Do, and the same tag.
type Step[In, Out any] struct{ field stepField }

// An Action is a [Step] whose function returns only an error. [Act] or [ActWith] gives it that function.
type Action[In any] struct{ field stepField }

type stepField struct {
	function *stepFunction
	use      runs.StepUse
	share    string
}

// A stepFunction is the function of a step without its Go types.
type stepFunction struct {
	// receiver is the struct that call needs a pointer to, or nil.
	receiver reflect.Type
	call     func(ctx context.Context, receiver any, in reflect.Value) (reflect.Value, error)
}

// Do returns a Step with a function.
func Do[In, Out any](do func(ctx context.Context, in In) (Out, error)) (step Step[In, Out]) {
	if do != nil {
		step.field.function = &stepFunction{call: func(ctx context.Context, _ any, in reflect.Value) (reflect.Value, error) {
			out, err := do(ctx, *in.Addr().Interface().(*In))
			return valueOf(&out), err
		}}
	}
	return step
}

// DoWith is [Do] for a method of the workflow's own struct, as in DoWith((*Order).charge). The method gets
// the settings and the dependencies. Only steps get the dependencies: in Run, those fields are nil.
func DoWith[S, In, Out any](do func(s *S, ctx context.Context, in In) (Out, error)) (step Step[In, Out]) {
	if do != nil {
		step.field.function = &stepFunction{reflect.TypeFor[S](), func(ctx context.Context, receiver any, in reflect.Value) (reflect.Value, error) {
			out, err := do(receiver.(*S), ctx, *in.Addr().Interface().(*In))
			return valueOf(&out), err
		}}
	}
	return step
}

// Act is [Do] for an Action.
func Act[In any](do func(ctx context.Context, in In) error) Action[In] {
	if do == nil {
		return Action[In]{}
	}
	return Action[In](Do(func(ctx context.Context, in In) (Done, error) { return Done{}, do(ctx, in) }))
}

// ActWith is [DoWith] for an Action.
func ActWith[S, In any](do func(s *S, ctx context.Context, in In) error) Action[In] {
	if do == nil {
		return Action[In]{}
	}
	return Action[In](DoWith(func(s *S, ctx context.Context, in In) (Done, error) { return Done{}, do(s, ctx, in) }))
}

// Key returns the idempotency key of the step whose function has got ctx. It is the same in all attempts,
// and in a retry of the run that gives the step the same value. No other request of the run has it.
//
// Key panics if ctx does not stem from a step, because an empty key would let the work be done twice.
func Key(ctx context.Context) string {
	key := runs.Key(ctx)
	if key == "" {
		panic("workflow.Key needs the context that the function of a step has got, or one derived from it. In a test, let sftest run the step")
	}
	return key
}

// Run is Start and Get.
func (s Step[In, Out]) Run(ctx *Context, in In) (Out, error) { return s.Start(ctx, in).Get(ctx) }

// Start begins the step. It gets no further attempt once ctx is over, or the run has ended.
func (s Step[In, Out]) Start(ctx *Context, in In) *Future[Out] {
	return &Future[Out]{ctx.scope.Start(&s.field.use, s.field.share, valueOf(&in))}
}

// Share returns the step for a tenant. If attempts have to wait because of the option concurrent, tenants
// take turns, however many runs each has. The name has up to 256 bytes.
func (s Step[In, Out]) Share(tenant string) Step[In, Out] {
	s.field.share = tenant
	return s
}

// Run is Start and Get.
func (a Action[In]) Run(ctx *Context, in In) error { return wait(ctx, a.Start(ctx, in)) }

// Start is [Step.Start].
func (a Action[In]) Start(ctx *Context, in In) *Future[Done] { return Step[In, Done](a).Start(ctx, in) }

// Share is [Step.Share].
func (a Action[In]) Share(tenant string) Action[In] {
	return Action[In](Step[In, Done](a).Share(tenant))
}

func (s *Step[In, Out]) bind(d *declaration, declared reflect.StructField) {
	d.bindStep(&s.field, declared, reflect.TypeFor[In](), reflect.TypeFor[Out]())
}

func (a *Action[In]) bind(d *declaration, declared reflect.StructField) {
	d.bindStep(&a.field, declared, reflect.TypeFor[In](), nil)
}

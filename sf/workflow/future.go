package workflow

import (
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/sf/internal/runs"
)

// A Future is the result of a step that has begun. The code can wait for it later, several times, or never.
// A run ends only after each [Step] for which its code has never waited. If that step fails, the run waits for
// code that calls Get.
type Future[T any] struct{ op *runs.Op }

// AnyFuture is a [Future] of any type.
type AnyFuture interface{ step() *runs.Op }

func (f *Future[T]) step() *runs.Op {
	if f == nil {
		return nil
	}
	return f.op
}

// Get waits for the result, or until ctx is over.
//
// If the Context in which a [Step] has begun is over, Get still waits for the attempt that is under way,
// and returns its result. So after an error of [Step.Run], the step is no longer at work.
func (f *Future[T]) Get(ctx *Context) (value T, err error) {
	err = ctx.scope.Get(f.step(), valueOf(&value))
	return value, err
}

func wait(ctx *Context, f *Future[Done]) error {
	_, err := f.Get(ctx)
	return err
}

// valueOf keeps the declared type, which may be an interface, and lets methods have pointer receivers.
func valueOf[T any](value *T) reflect.Value { return reflect.ValueOf(value).Elem() }

// Select waits until one of the futures is ready, and returns the index of the one that was ready first.
// Its Get then has the result or the failure. The others go on. The error says that ctx was over before
// any future was ready, or that one could not begin.
//
// A future stays ready, so a loop must take it out of the next Select, or replace it.
func Select(ctx *Context, futures ...AnyFuture) (first int, err error) {
	ops := make([]*runs.Op, len(futures))
	for i, f := range futures {
		if f != nil {
			ops[i] = f.step()
		}
	}
	return ctx.scope.Select(ops...)
}

// All waits for all futures, even after a failure, so that none is left half done. It returns their results
// and the first error, both in the order of the futures. If a full journal has refused one of them, those
// that have begun since the last wait fail too, and are not sent.
func All[T any](ctx *Context, futures ...*Future[T]) ([]T, error) {
	ops, values := make([]*runs.Op, len(futures)), make([]T, len(futures))
	for i, f := range futures {
		ops[i] = f.step()
	}
	return values, ctx.scope.All(ops, func(i int) reflect.Value { return valueOf(&values[i]) })
}

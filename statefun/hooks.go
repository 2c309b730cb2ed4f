package statefun

import (
	"fmt"
	"log/slog"
	"reflect"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/sdkhooks"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/jsontype"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/lenient"
	"github.com/statefun-kafka/statefun-kafka/internal/sdkjson/roundtrip"
)

// This file has what package sf needs of this package, and no other program should depend on.

func init() {
	sdkhooks.Declare = func(handler any, wiring string, listing []byte) {
		h := handler.(*Handler)
		h.wiring, h.listing = []string{wiring}, listing
	}
	sdkhooks.DemandToken = func(handler any, isKnown func(string) bool) {
		h := handler.(*Handler)
		h.Tokens, h.knowsToken = []string{}, isKnown
	}
	sdkhooks.Logger = func(ctx any) *slog.Logger { return ctx.(*Context).call.served.Logger }
	sdkhooks.Fail, sdkhooks.Keep, sdkhooks.TakeKept = failCall, keep, takeKept
	sdkhooks.JSONProblems, sdkhooks.HasOwnEncoding = jsonProblems, jsontype.HasOwnEncoding
	sdkhooks.ReadJSON, sdkhooks.RoundTripOf = readJSON, roundTripOf
}

// listingRequest is the body with which a worker asks what the code declares.
const listingRequest = `{"declarations":1}`

func failCall(context any, err error) {
	ctx := context.(*Context)
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	ctx.fail(err)
}

func keep(context, value any) {
	ctx := context.(*Context)
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	if ctx.open() == nil {
		ctx.call.work.kept = value
	}
}

func takeKept(context any) (value any, hasNext bool) {
	ctx := context.(*Context)
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	if ctx.open() != nil {
		return nil, false
	}
	w := ctx.call.work
	value, w.kept = w.kept, nil
	return value, ctx.turn+1 < len(w.invocations)
}

func jsonProblems(t reflect.Type, isReadBack bool) []string {
	if isReadBack {
		return jsontype.OfState(t)
	}
	return jsontype.OfMessage(t)
}

func readJSON(src []byte, into any) error {
	switch fault := lenient.Unmarshal(src, into); {
	case fault == nil:
		return nil
	case fault.Path() == "":
		return notInvalid(fault.Err)
	default:
		return fmt.Errorf("field %s: %w", fault.Path(), notInvalid(fault.Err))
	}
}

func roundTripOf(t reflect.Type) sdkhooks.RoundTrip {
	plan := roundtrip.PlanOf(t)
	if plan == nil {
		return nil
	}
	return func(decoded any) func(any) bool {
		memory := plan.Own(decoded)
		return func(changed any) bool { return plan.Settle(changed, &memory) }
	}
}

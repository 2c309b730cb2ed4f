// Package document has the benchmark's counter with a state of 200 bytes, which runs both in process
// and over HTTP.
package document

import (
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

// Function returns bench/document, which writes the count into each value and hands it to next.
func Function(next func(*statefun.Context, []byte)) statefun.Function {
	values, profile := statefun.Bytes("bench/record"), statefun.ValueOf("profile", statefun.Bytes("bench/profile"))
	return statefun.Function{Type: "bench/document", States: []statefun.State{profile}, Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		state, err := profile.Get(ctx)
		if err != nil {
			return err
		}
		state, count := record.CountIn(state, ctx.Self().ID)
		profile.Set(ctx, state)
		value, err := values.From(m)
		if err != nil {
			return err
		}
		record.SetCount(value, count)
		next(ctx, value)
		return nil
	}}
}

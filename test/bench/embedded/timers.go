package main

import (
	"math/rand/v2"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

const (
	longestDelay = 4 * time.Second
	// So many addresses of bench/hoarder register so many delayed messages in each call.
	hoarders, hoardedInCall = 64, 200
)

// plan is bench/planner. It sends the record to bench/counter with a delay, and stamps it with the time when it is due.
// The first records also set the hoarders going.
func plan(ctx *statefun.Context, m statefun.Message) error {
	value, err := values.From(m)
	if err != nil {
		return err
	}
	input, err := record.Parse(value)
	if err != nil {
		return err
	}
	if input.Seq < hoarders {
		ctx.Send(statefun.TypeName("bench/hoarder").At(ctx.Self().ID), statefun.Int64.Of(time.Now().Add(2*longestDelay).UnixNano()))
	}
	delay := time.Duration(rand.New(rand.NewPCG(input.Seq, 0)).Int64N(int64(longestDelay)))
	ctx.SendAfter(delay, statefun.TypeName("bench/counter").At(ctx.Self().ID), values.Of(record.New(input.Seq, time.Now().Add(delay))))
	return nil
}

// hoard is bench/hoarder. It registers delayed messages as fast as it can, until the time that its message names.
func hoard(ctx *statefun.Context, m statefun.Message) error {
	until, err := statefun.Int64.From(m)
	if err != nil || time.Now().UnixNano() > until {
		return err
	}
	for range hoardedInCall {
		ctx.SendAfter(time.Hour, ctx.Self(), m.TypedValue())
	}
	ctx.Send(ctx.Self(), m.TypedValue())
	return nil
}

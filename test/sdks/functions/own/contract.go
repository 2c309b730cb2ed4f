package main

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// contract runs the commands of docs/internals/sdk.md, which only this project's SDKs have.
func (f *function) contract(ctx *statefun.Context, command string, words []string) error {
	at, _ := ctx.MessageTime()
	switch command {
	case "id":
		f.egress(ctx, "id="+ctx.MessageID())
	case "time":
		f.egress(ctx, "time="+millis(at))
	case "at":
		ms, err := strconv.Atoi(words[0])
		to, script := f.message(ctx, words[1:])
		ctx.SendAt(at.Add(time.Duration(ms)*time.Millisecond), to, script)
		return err
	case "invalid":
		return &statefun.InvalidMessageError{Err: errors.New("the script refuses")}
	case "busy":
		return &statefun.BusyError{After: 2 * time.Second}
	case "request":
		request := statefun.Request{Path: words[0], JSON: map[string]int{"n": 1}, Key: ctx.MessageID(), Tag: "t", Answer: new(false)}
		ctx.Egress("sdks.io/service", statefun.RequestType.Of(request))
	case "forget":
		ctx.Forget()
	case "tombstone":
		ctx.Egress(out, statefun.KafkaTombstone{Topic: f.topic, Key: ctx.Self().ID})
	case "reply":
		if _, present := ctx.Caller(); present {
			ctx.Reply(scriptOf(words[0]))
		}
	}
	return nil
}

type row struct {
	OrderID int64  `json:"order_id"`
	Note    string `json:"note"`
}

var rowType = statefun.JSON[row]("sdks.types/Row")

func (f *function) showRow(ctx *statefun.Context, r row) error {
	f.egress(ctx, fmt.Sprint(r.OrderID, " ", r.Note))
	return nil
}

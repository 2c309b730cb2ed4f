package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

type item struct {
	Name  string  `json:"name"`
	Cents []int64 `json:"cents"`
}

// exchange has the fields of a request to a service, and of its answer.
type exchange struct {
	Path   string   `json:"path,omitempty"`
	Status int      `json:"status,omitempty"`
	Error  string   `json:"error,omitempty"`
	Tag    []string `json:"tag,omitempty"` // the address of a web client that waits
}

var (
	command = statefun.Bytes("plain/Command")
	request = statefun.JSON[exchange]("statefun.http/Request")
	answer  = statefun.JSON[exchange]("statefun.http/Answer")

	visits  = statefun.Value[int64]("visits")
	ratio   = statefun.Value[float64]("ratio")
	basket  = statefun.ValueOf("basket", statefun.JSON[item]("plain/Item"))
	brief   = statefun.Value[string]("brief", statefun.ExpireAfterWrite(soon))
	lasting = statefun.Value[string]("lasting", statefun.ExpireAfterInvoke(century))
)

func init() {
	functions = append(functions,
		statefun.Function{
			Type:   "plain/script",
			States: []statefun.State{visits, ratio, basket, brief, lasting},
			Invoke: statefun.ByType(statefun.On(command, obey), statefun.On(answer, paid)),
		},
		statefun.Function{Type: "plain/stuck", Invoke: statefun.ByType(statefun.On(command, stuck))})
}

func obey(ctx *statefun.Context, message []byte) error {
	self := ctx.Self()
	switch verb, rest, _ := strings.Cut(string(message), " "); verb {
	case "say":
		say(ctx, rest)
	case "count", "ask":
		n, err := visits.Get(ctx)
		if err != nil {
			return err
		}
		visits.Set(ctx, n+1)
		text := fmt.Sprint("visit ", n+1)
		if verb == "ask" {
			ctx.Reply(statefun.Encoded("plain/Text", []byte(text)))
		} else if rest != "" {
			ctx.Send(statefun.TypeName("plain/stuck").At(rest), command.Of([]byte(text)))
		} else {
			say(ctx, text)
		}
	case "remember":
		ratio.Set(ctx, -0.1)
		basket.Set(ctx, item{"Grüße 🍵", []int64{1<<63 - 1, -1}})
		brief.Set(ctx, "brief")
		lasting.Set(ctx, "lasting")
	case "recall":
		r, err1 := ratio.Get(ctx)
		b, err2 := basket.Get(ctx)
		short, err3 := brief.Get(ctx)
		long, err4 := lasting.Get(ctx)
		say(ctx, fmt.Sprintf("%v %v [%s] [%s]", r, b, short, long))
		return errors.Join(err1, err2, err3, err4)
	case "remind":
		ctx.SendAfter(soon, self, command.Of([]byte("say reminded")))
		ctx.SendAfterWithToken(soon, self.Type.At(rest), command.Of([]byte("say reminded")), "other")
		ctx.SendAfterWithToken(soon, self, command.Of([]byte("say not cancelled")), "cancelled")
		ctx.SendAfterWithToken(century, self, command.Of([]byte("say too early")), "distant")
		say(ctx, "set")
	case "cancel":
		ctx.Cancel(rest)
		say(ctx, "cancelled")
	case "pay":
		payment := exchange{Path: rest}
		if client, ok := ctx.Caller(); ok {
			payment.Tag = []string{string(client.Type), client.ID}
		}
		body, err := request.Encode(payment)
		ctx.Egress("plain/bank", statefun.KafkaRecord{Topic: "http", Value: body})
		return err
	case "later":
		client, _ := ctx.Caller()
		ctx.SendAfter(soon, client, statefun.Encoded("plain/Text", []byte(rest)))
	case "export":
		ctx.Egress("plain/abroad", statefun.KafkaRecord{Topic: "exports", Key: self.ID, Value: []byte(rest)})
		say(ctx, "exported")
	default:
		return fmt.Errorf("unknown command %q", message)
	}
	return nil
}

func paid(ctx *statefun.Context, a exchange) error {
	text := fmt.Sprint("paid ", a.Status, a.Error)
	if len(a.Tag) == 2 {
		ctx.Send(statefun.TypeName(a.Tag[0]).At(a.Tag[1]), statefun.Encoded("plain/Text", []byte(text)))
	} else {
		say(ctx, text)
	}
	return nil
}

func stuck(ctx *statefun.Context, message []byte) error {
	if recording && string(message) != "healthy" {
		return errors.New("out of order")
	}
	say(ctx, string(message))
	return nil
}

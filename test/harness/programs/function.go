package programs

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Namespace is that of the functions. ResultsTopic ends the name of the topic for their results.
const (
	Namespace    = "programs"
	ResultsTopic = "program-results"
)

// Message is the type of all records and messages. A value is the number of an act.
var Message = statefun.Text(Namespace + "/act")

var (
	kept    = statefun.Value[string]("kept", statefun.ExpireAfterWrite(Lifetime))
	entries = statefun.MapOf("entries", statefun.String)
	// keptInMap has the state kept as its only entry, see Extras.
	keptInMap = statefun.MapOf("kept_in_map", statefun.String, statefun.ExpireAfterWrite(Lifetime))
)

// TypeName returns the name of a function.
func TypeName(function int) statefun.TypeName {
	return statefun.TypeName(fmt.Sprint(Namespace, "/f", function))
}

// Functions returns the three functions, which run some programs side by side. The name of their
// topic begins with prefix.
func Functions(egress statefun.TypeName, prefix string, all ...*Program) (list []statefun.Function) {
	byID := programsByID(all)
	invoke := statefun.ByType(statefun.On(Message, func(ctx *statefun.Context, value string) error {
		p := byID[ctx.Self().ID]
		number, err := strconv.Atoi(value)
		if err != nil || TypeName(p.Acts[number].At.Function) != ctx.Self().Type {
			return err
		}
		result, err := p.run(ctx, number)
		ctx.Egress(egress, statefun.KafkaRecord{Topic: prefix + ResultsTopic, Key: p.Acts[number].At.String(), Value: []byte(result)})
		return err
	}))
	states := []statefun.State{kept, entries}
	if slices.ContainsFunc(all, func(p *Program) bool { return p.Extras.KeptInMap }) {
		states = append(states, keptInMap)
	}
	for function := range functions {
		list = append(list, statefun.Function{Type: TypeName(function), States: states, Invoke: invoke})
	}
	return list
}

func programsByID(all []*Program) map[string]*Program {
	byID := map[string]*Program{}
	for _, p := range all {
		for _, a := range p.Acts {
			byID[a.At.ID] = p
		}
	}
	return byID
}

func messageOf(number int) statefun.TypedValue { return Message.Of(strconv.Itoa(number)) }

func (p *Program) run(ctx *statefun.Context, number int) (result string, err error) {
	found, err := kept.Get(ctx)
	if p.Extras.KeptInMap {
		found, _, err = keptInMap.Lookup(ctx, "")
	}
	if err != nil {
		return "", err
	}
	a, result := p.Acts[number], fmt.Sprint(number, ":", found)
	if a.Page {
		page, err := takePage(ctx, number)
		return result + ":" + page, err
	}
	if a.Forget {
		ctx.Forget()
	}
	switch {
	case a.Write && p.Extras.KeptInMap:
		keptInMap.Set(ctx, "", strconv.Itoa(number))
	case a.Write:
		kept.Set(ctx, strconv.Itoa(number))
	}
	if a.Put {
		entries.Set(ctx, strconv.Itoa(number), "")
	}
	if a.Token != "" {
		ctx.Cancel(a.Token)
	}
	switch delay, to := time.Duration(a.Delay)*Slot, p.Acts[a.Timer].At; {
	case p.timesOther(a):
		ctx.SendAfter(delay, TypeName(to.Function).At(to.ID), messageOf(a.Timer))
	case a.Timer != 0 && a.Token != "":
		ctx.SendAfterWithToken(delay, ctx.Self(), messageOf(a.Timer), a.Token)
	case a.Timer != 0:
		ctx.SendAfter(delay, ctx.Self(), messageOf(a.Timer))
	}
	switch to := p.Acts[a.Next].At; {
	case a.Reply:
		ctx.Reply(messageOf(a.Next))
	case a.Next != 0:
		ctx.Send(TypeName(to.Function).At(to.ID), messageOf(a.Next))
	}
	return result, nil
}

func takePage(ctx *statefun.Context, number int) (string, error) {
	page, err := entries.Range(ctx, statefun.Range{Limit: PageSize})
	var keys []string
	for _, e := range page {
		keys = append(keys, e.Key)
		entries.Remove(ctx, e.Key)
	}
	if len(page) == PageSize {
		ctx.Send(ctx.Self(), messageOf(number))
	}
	return strings.Join(keys, ","), err
}

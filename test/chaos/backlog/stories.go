package main

import (
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

const (
	// Each id gets one record in each of so many rounds. The value is the number of the step.
	steps = 5
	round = 3 * time.Second
	// lifetime is that of the timers and of the state that expires. It ends halfway between two
	// rounds, because workers promise the order only to about a second.
	lifetime = round * 3 / 2
)

// A story is a function whose results depend on the order of time.
type story struct {
	name   string // of the function, and of its topic
	states []statefun.State
	handle func(ctx *statefun.Context, step string) error
	// live is the output of each id without any disturbance, as words STEP:RESULT.
	live string
}

var (
	kept = statefun.Value[string]("kept")
	seen = statefun.Value[bool]("seen", statefun.ExpireAfterWrite(lifetime))
)

var stories = []story{
	{"sales", []statefun.State{kept}, join, "1:0 3:2"},
	{"payments", []statefun.State{seen}, deduplicate, "0:false 1:true 2:false 3:true 4:false"},
	{"scans", []statefun.State{kept}, lastStatus, "0: 1:0 2:1 3:2 4:3"},
	{"readings", []statefun.State{kept}, buffer, "0:0 1:0 2:2 3:2 4:4"},
}

// topicOf lets every second step of the join be a row of the table.
func (s story) topicOf(step int) string {
	if s.name == "sales" && step%2 == 0 {
		return "prices"
	}
	return s.name
}

func show(ctx *statefun.Context, step, result string) {
	application, name, _ := ctx.Self().Type.Split()
	ctx.Egress("backlog/out", statefun.KafkaRecord{Topic: application + "-out", Key: name + " " + ctx.Self().ID, Value: []byte(step + ":" + result)})
}

// join shows each sale with its price.
func join(ctx *statefun.Context, step string) error {
	price, err := kept.Get(ctx)
	if strings.HasSuffix(ctx.Message().Origin().Topic, "prices") {
		kept.Set(ctx, step)
	} else {
		show(ctx, step, price)
	}
	return err
}

// deduplicate shows whether a payment is a duplicate.
func deduplicate(ctx *statefun.Context, step string) error {
	duplicate, err := seen.Get(ctx)
	if !duplicate {
		seen.Set(ctx, true)
	}
	show(ctx, step, strconv.FormatBool(duplicate))
	return err
}

// lastStatus shows the status that a scan replaces.
func lastStatus(ctx *statefun.Context, step string) error {
	before, err := kept.Get(ctx)
	kept.Set(ctx, step)
	show(ctx, step, before)
	return err
}

// buffer shows each reading with the first one of its flush.
func buffer(ctx *statefun.Context, step string) error {
	readings, err := kept.Get(ctx)
	if step == "flush" {
		for _, reading := range readings {
			show(ctx, string(reading), readings[:1])
		}
		kept.Remove(ctx)
		return err
	}
	if readings == "" {
		ctx.SendAfter(lifetime, ctx.Self(), statefun.String.Of("flush"))
	}
	kept.Set(ctx, readings+step)
	return err
}

func newHandler(application string) (*statefun.Handler, error) {
	var functions []statefun.Function
	for _, s := range stories {
		invoke := statefun.ByType(statefun.On(statefun.String, s.handle))
		functions = append(functions, statefun.Function{Type: statefun.TypeName(application + "/" + s.name), States: s.states, Invoke: invoke})
	}
	return statefun.NewHandler(functions...)
}

const moduleText = `kind: statefun-kafka.v1/application
spec: {id: APP, partitions: 6, backlogOrder: ORDER}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: APP/*, urlPathTemplate: "URL"}
---
kind: io.statefun.kafka.v1/egress
spec: {id: backlog/out, address: "BROKERS"}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: backlog/in
  address: "BROKERS"
  consumerGroupId: APP
  startupPosition: {type: earliest}
  forwardHeaders: true
  valueFormat: text
  topics:
    - {topic: APP-prices, valueType: io.statefun.types/string, id: {header: id}, targets: [APP/sales], first: true}
    - {topic: APP-sales, valueType: io.statefun.types/string, id: {header: id}, targets: [APP/sales]}
    - {topic: APP-payments, valueType: io.statefun.types/string, id: {header: id}, targets: [APP/payments]}
    - {topic: APP-scans, valueType: io.statefun.types/string, id: {header: id}, targets: [APP/scans]}
    - {topic: APP-readings, valueType: io.statefun.types/string, id: {header: id}, targets: [APP/readings]}
`

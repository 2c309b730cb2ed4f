package embedded_test

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/embedded"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// withOverride returns options with a file that overrides these keys of the one ingress.
func withOverride(t *testing.T, keys string) embedded.Options {
	o := quiet(t)
	o.Modules = []string{write(t, "more.yaml", "kind: io.statefun.kafka.v1/ingress\noverride: {"+keys+"}\n")}
	return o
}

func record(key, value string) *kgo.Record {
	return &kgo.Record{Topic: "in", Key: []byte(key), Value: []byte(value)}
}

func byKeyAndUser(r embedded.Record[payment], to *embedded.Router) error {
	to.Send(shelfType.At(r.Key+":"+r.Value.UserID), r.TypedValue())
	return nil
}

func TestOverridesChangeHowAnIngressOfTheProgramReads(t *testing.T) {
	seven, tombstone := string(binary.BigEndian.AppendUint64(nil, 7)), &kgo.Record{Topic: "in", Key: []byte("k")}
	const ada = `{"user_id":"ada","cents":5}`
	for _, c := range []struct {
		keys          string
		records       []*kgo.Record
		keyed, routed string // what the last record becomes; empty: the override is not for such an ingress
	}{
		{"keyFormat: long", []*kgo.Record{record(seven, ada)}, "7 {ada 5}", "7:ada {ada 5}"},
		{"valueFormat: connect-json", []*kgo.Record{record("k", `{"schema":null,"payload":`+ada+`}`)}, "k {ada 5}", "k:ada {ada 5}"},
		{"tombstones: skip, invalidRecordHandling: fail", []*kgo.Record{tombstone, record("k", ada)}, "k {ada 5}", "k:ada {ada 5}"},
		{"topics: [{topic: in, tombstones: null, valueFormat: json}]", []*kgo.Record{tombstone}, "k { 0}", "k: { 0}"},
		{"topics: [{topic: in, id: {field: user_id}}]", []*kgo.Record{record("k", ada)}, "ada {ada 5}", ""},
	} {
		for want, route := range map[string]func() embedded.Ingress{
			c.keyed: func() embedded.Ingress {
				return embedded.Topics("shop/in", paymentType, embedded.ByKey[payment](shelfType), "in").FromEarliest()
			},
			c.routed: func() embedded.Ingress {
				return embedded.Topics("shop/in", paymentType, byKeyAndUser, "in").FromEarliest()
			},
		} {
			if want == "" {
				continue
			}
			t.Run(c.keys, func(t *testing.T) {
				virtual.Test(t, func(t *testing.T) {
					app, next := deliveries(t, withOverride(t, c.keys), paymentType, route())
					client, err := virtual.NewClient(kgo.SeedBrokers(brokersOf(t, app)...))
					if err != nil {
						t.Fatal(err)
					}
					defer client.Close()
					for _, r := range c.records {
						if err := client.ProduceSync(wait.Context(t), &kgo.Record{Topic: r.Topic, Key: r.Key, Value: r.Value}).FirstErr(); err != nil {
							t.Fatal(err)
						}
					}
					if got := next(1); got[0] != want {
						t.Errorf("got %q, want %q", got, want)
					}
				})
			})
		}
	}
}

func TestTheFormatTextMakesSimpleValuesForARoute(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		in := embedded.Topics("shop/in", statefun.String, embedded.ByKey[string](shelfType), "in").FromEarliest()
		app, next := deliveries(t, withOverride(t, "valueFormat: text"), statefun.String, in)
		produce(t, brokersOf(t, app), "in", "a=hi", "b=")
		if got := next(2); !slices.Equal(got, []string{"a hi", "b "}) {
			t.Errorf("got %q", got)
		}
	})
}

// The registry is reached through a socket, so the test runs on the real clock.
func TestARouteGetsTheValuesOfASchemaRegistry(t *testing.T) {
	t.Parallel()
	const schema = `{"type":"record","name":"P","fields":[{"name":"user_id","type":"string"},{"name":"cents","type":"long"}]}`
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"schema":%q}`, schema) }))
	t.Cleanup(registry.Close)
	o := withOverride(t, "valueFormat: registry")
	o.Modules = append(o.Modules, write(t, "registry.yaml", "kind: statefun-kafka.v1/registry\nspec: {url: '"+registry.URL+"'}\n"))
	seen := make(chan string, 1)
	app := embedded.New("shop", o)
	app.Ingress(embedded.Topics("shop/in", paymentType, byUser, "in").FromEarliest())
	app.Function(statefun.Function{Type: shelfType, Invoke: statefun.ByType(statefun.On(paymentType, func(ctx *statefun.Context, p payment) error {
		seen <- fmt.Sprint(ctx.Self().ID, p)
		return nil
	}))})
	launch(t, app)
	awaitReady(t, app)
	client, err := kgo.NewClient(kgo.SeedBrokers(brokersOf(t, app)...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(wait.Context(t), record("k", "\x00\x00\x00\x00\x01\x06ada\x0a")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if got := wait.Receive(t, "the call", seen); got != "ada{ada 5}" {
		t.Errorf("got %q", got)
	}
}

func TestRecordsOfByKeyGetTheAdviceOfAModule(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o, log := quiet(t), newLog()
		o.Logger = log.logger()
		app, next := deliveries(t, o, text, embedded.Topics("shop/in", text, embedded.ByKey[[]byte](shelfType), "in").FromEarliest())
		produce(t, brokersOf(t, app), "in", "\x00\x00\x00\x07=a")
		next(1)
		if advice := log.attribute("advice"); !strings.Contains(advice, "Set keyFormat of the topic to int") {
			t.Errorf("the advice is %q", advice)
		}
	})
}

package module

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// richParts are goodParts with settings other than the defaults.
func richParts() Parts {
	p := goodParts()
	a := p.Application
	a.BacklogOrder, a.TimersWait, a.CommitInterval, a.Recording = BacklogOrderArrival, -1, 1500*time.Microsecond, &Recording{Functions: []Pattern{{"shop", "*"}}}
	p.Endpoints[0].Transport.Call, p.Endpoints[0].MaxNumBatchRequests = 0, 0
	remote := &p.Endpoints[1]
	remote.URLPathTemplate, remote.Transport, remote.OnFailure = "http://ada:s3same@mail:8000/a?x=${y}&z", DefaultTransport(TransportOkHTTP), FailureSkip
	remote.Generation, remote.States = protocol.Generation2, []protocol.StateSpec{{Name: "seen"}}
	in := &p.Ingresses[1]
	in.Properties, in.Startup = []Property{{Key: "sasl.password", Value: "${secret}"}}, Startup{Kind: StartEarliest}
	in.Topics[0].ValueType, in.Topics[0].ForwardHeaders, in.Topics[0].Invalid.Type = "shop/Order", true, InvalidSkip
	p.Egresses[0].Properties = in.Properties
	return p
}

func TestAnOverrideKeepsAllElseOfAProgramsPart(t *testing.T) {
	want, err := assemble(nil, richParts())
	if err != nil {
		t.Fatal(err)
	}
	got, err := inFolder(t, docOf(kindApplication, "override", "")+docOf(kindEgress, "override", "")+
		docOf(kindEndpointV2, "override", "functions: shop/*")+docOf(kindEndpointV2, "override", "functions: mail/send")+
		docOf(kindIngress, "override", "id: shop/clicks")+docOf(kindIngress, "override", "id: shop/orders"), richParts())
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestOverridesChangeThePartsOfAProgram(t *testing.T) {
	m, err := inFolder(t, docOf(kindApplication, "override", "backlogOrder: time, timersWait: null, limits: {outboxRows: 9}")+
		docOf(kindEndpointV2, "override", "functions: shop/*, maxAttempts: 3, transport: {call: 9s}")+
		docOf(kindEndpointV2, "override", `functions: mail/send, canary: {urlPathTemplate: "http://next/", share: 5%}`)+
		docOf(kindEgress, "override", "keyFormat: long")+
		docOf(kindIngress, "override", "id: shop/clicks, topics: [{topic: fraud-ingress-clicks, reaches: [shop/cart], first: true}]")+
		docOf(kindIngress, "override", "id: shop/orders, tombstones: skip, forwardHeaders: false, invalidRecordHandling: fail"), richParts())
	if err != nil {
		t.Fatal(err)
	}
	if a := m.Application; a.BacklogOrder != BacklogOrderTime || a.Limits.OutboxRows != 9 || a.Limits.InFlight != 7 {
		t.Errorf("the application is %+v", a)
	}
	if e := m.Endpoints[0]; e.MaxAttempts != 3 || e.Transport != (Transport{Kind: TransportInProcess, Call: 9 * time.Second}) || m.Endpoints[1].Canary == nil {
		t.Errorf("the endpoints are %+v", m.Endpoints)
	}
	if own := m.Ingresses[0].Topics[0]; !own.Own || !own.First || len(own.Reaches) != 1 {
		t.Errorf("the program's own topic is %+v", own)
	}
	if read := m.Ingresses[1].Topics[0]; read.Tombstones != TombstonesSkip || read.ForwardHeaders || read.Invalid.Type != InvalidFail {
		t.Errorf("the other topic is %+v", read)
	}
	if m.Egresses[0].Format.Key != KeyLong || len(m.Warnings) > 0 {
		t.Errorf("the egress is %+v, with the warnings %v", m.Egresses[0], m.Warnings)
	}
}

func TestAProgramWithoutOptionsHasAnApplicationToOverride(t *testing.T) {
	p := goodParts()
	p.Application = nil
	m, err := inFolder(t, docOf(kindApplication, "override", "id: shop, backlogOrder: arrival"), p)
	if err != nil || m.Application.BacklogOrder != BacklogOrderArrival {
		t.Errorf("got %+v, %v", m, err)
	}
}

func TestAnOverrideWithoutAnIDMeansTheOneDocumentOfTheFiles(t *testing.T) {
	p := goodParts()
	p.Application = nil
	m, err := inFolder(t, generated+docOf(kindIngress, "override", "tombstones: skip")+
		docOf(kindApplication, "spec", "id: shop")+docOf(kindApplication, "override", "partitions: 3"), Parts{Ingresses: p.Ingresses})
	if err != nil {
		t.Fatal(err)
	}
	if m.Ingresses[0].Topics[0].Tombstones != TombstonesSkip || m.Ingresses[2].Topics[0].Tombstones != TombstonesInvalid || m.Application.Partitions != 3 {
		t.Errorf("got %+v", m)
	}
}

func TestAnOverrideThatCannotApplyToAProgramIsRefused(t *testing.T) {
	orders := func(topic string) string {
		return docOf(kindIngress, "override", "id: shop/orders, topics: [{"+topic+"}]")
	}
	clicks := func(keys string) string { return docOf(kindIngress, "override", "id: shop/clicks, "+keys) }
	for text, want := range map[string]string{
		clicks("keyFormat: long"):                 "is filled by the program",
		clicks("startupPosition: {type: latest}"): "is filled by the program",
		clicks("topics: [{topic: fraud-ingress-clicks, startupPosition: {type: latest}}]"):   "is filled by the program",
		docOf(kindIngress, "override", "id: shop/ordres"):                                    `did you mean "shop/orders"?`,
		docOf(kindIngress, "override", "tombstones: skip"):                                   "say with the key id which one is meant",
		docOf(kindEndpointV2, "override", `functions: shop/*, urlPathTemplate: "http://a/"`): "module.yaml:3: override.urlPathTemplate: the functions are called in this program",
		orders("topic: ordres, reaches: [shop/a]"):                                           "module.yaml:3: ingress shop/orders does not read topic ordres",
		orders("topic: orders, valueType: shop/Other"):                                       "valueType has no effect",
		orders("topic: orders, targets: [shop/a]"):                                           "the program routes its records too",
		orders("topic: orders, id: {field: user}"):                                           "a route makes the messages",
		orders("topic: orders, tombstones: drop"):                                            "module.yaml:3: override.topics[0].tombstones",
	} {
		if _, err := inFolder(t, text, richParts()); !strings.Contains(problemLines(t, err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAnOverrideOfTheIDThatTheProgramGivesGetsAWarning(t *testing.T) {
	for id, want := range map[string]string{"fraud": "", "other": "the override's id other has no effect"} {
		file := filepath.Join(t.TempDir(), "module.yaml")
		if err := os.WriteFile(file, []byte(docOf(kindApplication, "override", "id: "+id)), 0o600); err != nil {
			t.Fatal(err)
		}
		m, err := Assemble([]string{file}, goodParts(), Options{ApplicationID: "fraud", Brokers: []string{"kafka:9092"}})
		if err != nil {
			t.Fatal(err)
		}
		if got := lines(m.Warnings); len(m.Warnings) != min(len(want), 1) || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

package module

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// checkPrinted loads what a module is printed as, and compares it with the module. Each module that a test of this package
// loads comes here.
func checkPrinted(t *testing.T, m *Module, opt Options) {
	t.Helper()
	text, err := m.YAML()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range m.Documents() {
		if d.Incomplete {
			if !strings.Contains(string(text), "# "+d.Note+"\n# kind: "+d.Kind+"\n") {
				t.Errorf("a part that the current kinds cannot say is no comment:\n%s", text)
			}
			return // the rest may be half a module
		}
	}
	if opt.Getenv == nil {
		opt.Getenv = func(string) (string, bool) { return "", false }
	}
	r := newReader(Options{Getenv: opt.Getenv, Now: opt.Now})
	r.read("printed.yaml", text)
	r.readDocuments()
	again, err := r.finish()
	if err != nil {
		t.Fatalf("what is printed does not load: %v\n%s", err, text)
	}
	if want, got := meaning(m), meaning(again); !reflect.DeepEqual(want, got) {
		t.Errorf("what is printed means something else:\n%s\nwant %+v\n got %+v", text, want, got)
	}
}

// meaning is a module without positions and secrets, and with the defaults that the printed form says.
func meaning(m *Module) Module {
	c := Module{Application: m.Application, Candidates: m.Candidates, Brokers: m.Brokers}
	c.Application.Position, c.Application.Brokers = Position{}, strings.Join(m.Brokers, ",")
	for _, e := range m.Endpoints {
		e.Position, e.URLPathTemplate, e.inPath = Position{}, e.Shown(), nil
		if e.Canary != nil {
			e.Canary = &Canary{URLPathTemplate: e.CanaryEndpoint().Shown(), Share: e.Canary.Share, Call: e.Canary.Call}
		}
		c.Endpoints = append(c.Endpoints, e)
	}
	properties := func(list []Property) (texts []Property) {
		for _, p := range list {
			texts = append(texts, Property{Key: p.Key, Value: p.Shown()})
		}
		return texts
	}
	address := func(text string, elsewhere []string) string {
		if elsewhere == nil {
			return strings.Join(m.Brokers, ",")
		}
		return text
	}
	for _, in := range m.Ingresses {
		in.Position, in.Properties, in.Address = Position{}, properties(in.Properties), address(in.Address, in.OtherCluster)
		topics := in.Topics
		in.Topics = nil
		for _, topic := range topics {
			topic.Position = Position{}
			topic.Format.Key = KeyFormat(topic.Format.Key.print())
			if topic.Format.Value == "" && !protocol.IsSimpleType(topic.ValueType) {
				topic.Format.Value = ValueBytes
			}
			in.Topics = append(in.Topics, topic)
		}
		c.Ingresses = append(c.Ingresses, in)
	}
	for _, e := range m.Egresses {
		e.Position, e.Properties, e.Address = Position{}, properties(e.Properties), address(e.Address, e.OtherCluster)
		e.Format.Key = KeyFormat(e.Format.Key.print())
		c.Egresses = append(c.Egresses, e)
	}
	for _, e := range m.HTTPEgresses {
		e.Position, e.URL, e.inPath = Position{}, e.Shown(), nil
		if e.Endpoint != nil {
			e.Endpoint = &Endpoint{Functions: e.Endpoint.Functions} // its other keys are compared above
		}
		headers := e.Headers
		e.Headers = nil
		for _, h := range headers {
			e.Headers = append(e.Headers, HTTPHeader{Name: h.Name, Value: h.Shown()})
		}
		c.HTTPEgresses = append(c.HTTPEgresses, e)
	}
	for _, in := range m.HTTPIngresses {
		in.Position = Position{}
		functions := in.Functions
		in.Functions = nil
		for _, f := range functions {
			f.Position = Position{}
			in.Functions = append(in.Functions, f)
		}
		c.HTTPIngresses = append(c.HTTPIngresses, in)
	}
	return c
}

// FuzzPrintedModulesLoadAgain tries more of them than TestPrintedModulesLoadAgain has time for.
func FuzzPrintedModulesLoadAgain(f *testing.F) {
	f.Add(uint64(0))
	f.Fuzz(printedLoadsAgain)
}

func TestPrintedModulesLoadAgain(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		if printedLoadsAgain(t, seed); t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// printedLoadsAgain makes a module of every key, with texts that YAML takes for something else when they are not quoted.
func printedLoadsAgain(t *testing.T, seed uint64) {
	texts := []string{
		"null", "~", "true", "No", "007", "1e3", "0x1f", "12:30", "2020-01-01", "- a", "a: b", "a #b", "#a", "'", `"`, `\`, `\n`, "a\nb\n", "\t", " a ", "${HOME}", "$${X}", "$", "{", "[a", "*a", "&a",
		"!a", "|", ">", "%a", "@a", "`", "ä€😀", "\u0085\u2028", "...", "---", "a\n---\nb", ".nan", "<<", "=",
	}
	random := rand.New(rand.NewPCG(seed, 0))
	text := func() string { return texts[random.IntN(len(texts))] }
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	quoted := func(s string) string {
		b, err := json.Marshal(strings.ReplaceAll(s, "${", "$${"))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	module := fmt.Sprintf(`---
kind: statefun-kafka.v1/application
spec: {partitions: %d, commitInterval: %d ns, groupProtocol: %s, limits: {pending: %d, pendingFull: %s, outbox: %dkb}}
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: %s
  urlPathTemplate: %s
  maxNumBatchRequests: %d
  onFailure: %s
  transport: {type: io.statefun.transports.v1/%s}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: %s
  address: %s
  consumerGroupId: %s
  startupPosition: %s
  properties: [{client.id: %s}, {client.rack: %s}, {sasl.jaas.config: %s}]
  topics:
    - {topic: %s, valueType: %s, targets: [%s], keyFormat: %s, invalidRecordHandling: {type: %s, logLevel: %s}}
---
kind: io.statefun.kafka.v1/egress
spec: {id: a/out, address: "b:1,a:1", deliverySemantic: {type: exactly-once, transactionTimeout: %d ms}, keyFormat: %s}
`, random.IntN(9), random.IntN(1e9)*random.IntN(3), pick("classic", "consumer"), 1+random.IntN(1<<30), pick("pause", "dead-letter"), 1+random.IntN(1<<12),
		quoted(strings.ReplaceAll(strings.ReplaceAll(text(), "*", ""), "/", "")+"/"+pick("*", "f", "1")),
		quoted(pick("http://user:secret@host/{function.name}", "http://token@host/", "https://host/a?code=secret&b=c", "http://host")),
		random.IntN(9)-4, pick("retry", "skip", "dead-letter"), pick("async", "okhttp"),
		quoted(pick("1", "a", "null")+"/"+pick("1", "in")), pick("B:1", "other:2"), quoted(text()),
		pick("{type: earliest}", `{type: specific-offsets, offsets: [{"a/10": 3}, {a/2: 4}]}`, `{type: date, date: "2020-02-01 04:15:00.000 +0200"}`),
		quoted(text()), quoted(text()), quoted("secret "+text()),
		quoted(pick("007", "null", "names", "1e3")), quoted(text()), quoted("a/"+pick("f", "2")), pick("long", "text", "lossy-text"), pick("skip", "fail"), pick("debug", "error"),
		random.IntN(1e6), pick("text", "hex")) + httpDocuments(random, pick, text, quoted)
	r := newReader(Options{Getenv: func(string) (string, bool) { return "", false }})
	r.read("module.yaml", []byte(module))
	r.readDocuments()
	m, err := r.finish()
	if err != nil {
		t.Fatalf("seed %d: %v\n%s", seed, err, module)
	}
	checkPrinted(t, m, Options{})
	printed, err := m.YAML()
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(printed), "secret") || strings.Contains(string(printed), "token@") {
		t.Errorf("a secret is printed:\n%s", printed)
	}
}

// httpDocuments are those of printedLoadsAgain for services and web clients.
func httpDocuments(random *rand.Rand, pick func(...string) string, raw func() string, quoted func(string) string) string {
	text := func() string { return quoted(raw()) }
	header := func() string { return quoted(strings.NewReplacer("\n", "", "\t", "").Replace(raw())) } // which no header can have
	return fmt.Sprintf(`---
kind: statefun-kafka.v1/http-egress
spec:
  id: %s
  url: %s
  headers: {%s: %s, X-Shop: %s}
  keyHeader: %s
  perSecond: %d
  timeout: %dms
  maxAnswer: %d
  paused: %s
  client_cert: %s
  client_key: %s
---
kind: statefun-kafka.v1/http-ingress
spec:
  listen: %s
  tokens: %s
  functions: [{function: a/f, valueType: %s, answer: %s}, {function: "1/2", valueType: %s}]
  wait: %d ns
  maxBody: %dkb
`, pick("a/http", `"1/2"`), pick("http://h", "https://h:1/a/", `"https://h/{a}"`), pick("true", "null", "1e3", "007", "No", "x.y_z"), header(), header(),
		pick("Idempotency-Key", `"false"`, "y"), random.IntN(9), 1+random.IntN(1e9), 1+random.IntN(1<<30), pick("true", "false"), text(), text(),
		pick("localhost:1", `"[::]:1"`, `":1"`), text(), text(), pick("true", "false"), text(), random.IntN(1e9), 1+random.IntN(1<<12))
}

func TestPrintedSecretsAreNoValues(t *testing.T) {
	for _, c := range [][3]string{
		{"basic.auth.user.info", "ada:x", "[hidden]"},
		{"ssl.key.password", "x", "[hidden]"},
		{"some.config", `Module required username="a" password="x";`, "[hidden]"},
		{"schema.registry.url", "http://ada:x@a:1,https://y@b/c?key=z", "http://xxxxx@a:1,https://xxxxx@b/c?…"},
		{"client.id", "a@b?c", "a@b?c"},
	} {
		if got := (Property{Key: c[0], Value: c[1]}).Shown(); got != c[2] {
			t.Errorf("%s: got %s, want %s", c[0], got, c[2])
		}
	}
	m := mustLoad(t, egressText("  properties: [{ssl.key.password: '[hidden]'}]\n")+tail)
	if len(m.Warnings) != 1 || !strings.Contains(m.Warnings[0].Message, "is not the secret itself") {
		t.Errorf("warnings %v", m.Warnings)
	}
}

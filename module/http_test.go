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

// httpEgressText is an HTTP egress with further keys, httpIngressText an HTTP ingress.
func httpEgressText(more string) string {
	return "kind: statefun-kafka.v1/http-egress\nspec:\n  id: shop/bank\n  url: https://bank.example.com/v1\n" + more
}

func httpIngressText(more string) string {
	return "kind: statefun-kafka.v1/http-ingress\nspec:\n  listen: 127.0.0.1:8080\n  functions: [{function: tail/f, valueType: tail/v, types: []}]\n" + more
}

func httpURL(url string) string {
	return strings.Replace(httpEgressText(""), "https://bank.example.com/v1", url, 1)
}

func httpListen(address string) string {
	return strings.Replace(httpIngressText(""), "127.0.0.1:8080", address, 1)
}

func httpFunctions(list string) string {
	return strings.Replace(httpIngressText(""), "[{function: tail/f, valueType: tail/v, types: []}]", list, 1)
}

func TestAnHTTPEgressHasDefaults(t *testing.T) {
	got := mustLoad(t, httpEgressText("")+tail).HTTPEgresses[0]
	want := HTTPEgress{
		ID: protocol.TypeName{Namespace: "shop", Name: "bank"}, URL: "https://bank.example.com/v1", KeyHeader: "Idempotency-Key",
		Concurrent: 32, PerAddress: 1, Timeout: 30 * time.Second, MaxAttempts: 10, GiveUpAfter: time.Hour, MaxAnswerBytes: 256 << 10, MaxWaiting: 100_000,
		Position: Position{"module.yaml", 3, 7},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

func TestAWholeHTTPEgress(t *testing.T) {
	got := mustLoad(t, httpEgressText(`  headers: {X-Shop: eu-1, Accept: "text/*"}
  keyHeader: X-Request-Id
  concurrent: 1
  perSecond: 2
  perAddress: 3
  timeout: 4s
  maxAttempts: 5
  giveUpAfter: 6 min
  maxAnswer: 7kb
  maxWaiting: 8
  paused: true
  trust_cacerts: ca.pem
  client_cert: classpath:cert.pem
  client_key: key.pem
  client_key_password: password
`)+tail).HTTPEgresses[0]
	want := HTTPEgress{
		ID: protocol.TypeName{Namespace: "shop", Name: "bank"}, URL: "https://bank.example.com/v1", KeyHeader: "X-Request-Id",
		Headers:    []HTTPHeader{{Name: "Accept", Value: "text/*", shown: "text/*"}, {Name: "X-Shop", Value: "eu-1", shown: "eu-1"}},
		Concurrent: 1, PerSecond: 2, PerAddress: 3, Timeout: 4 * time.Second, MaxAttempts: 5, GiveUpAfter: 6 * time.Minute, MaxAnswerBytes: 7 << 10,
		MaxWaiting: 8, Paused: true, TrustCACerts: "ca.pem", ClientCert: "cert.pem", ClientKey: "key.pem", ClientKeyPassword: "password",
		Position: Position{"module.yaml", 3, 7},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

func TestAnHTTPIngressHasDefaults(t *testing.T) {
	got := mustLoad(t, httpIngressText("")+tail).HTTPIngresses[0]
	want := HTTPIngress{
		Listen: "127.0.0.1:8080", Wait: 30 * time.Second, KeepAnswers: 24 * time.Hour, MaxBodyBytes: 1 << 20, MaxOpen: 10_000, Position: Position{"module.yaml", 3, 11},
		Functions: []HTTPFunction{
			{Function: protocol.TypeName{Namespace: "tail", Name: "f"}, ValueType: "tail/v", Answer: true, Types: []string{"tail/v"}, Position: Position{"module.yaml", 4, 26}},
		},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

func TestAWholeHTTPIngress(t *testing.T) {
	got := mustLoad(t, `kind: statefun-kafka.v1/http-ingress
spec:
  listen: :8080
  tls_cert: cert.pem
  tls_key: key.pem
  tokens: classpath:tokens
  functions:
    - {function: tail/f, valueType: tail/v, answer: false}
    - {function: tail/g, valueType: tail/v}
  wait: 0s
  keepAnswers: 2d
  maxBody: 3kb
  maxOpen: 4
`+tail).HTTPIngresses[0]
	want := HTTPIngress{
		Listen: ":8080", TLSCert: "cert.pem", TLSKey: "key.pem", Tokens: "tokens", KeepAnswers: 48 * time.Hour, MaxBodyBytes: 3 << 10, MaxOpen: 4,
		Position: Position{"module.yaml", 3, 11}, Functions: []HTTPFunction{
			{Function: protocol.TypeName{Namespace: "tail", Name: "f"}, ValueType: "tail/v", Types: []string{"tail/v"}, Position: Position{"module.yaml", 8, 18}},
			{Function: protocol.TypeName{Namespace: "tail", Name: "g"}, ValueType: "tail/v", Answer: true, Types: []string{"tail/v"}, Position: Position{"module.yaml", 9, 18}},
		},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

// httpEgressProblems are wrong HTTP egresses.
var httpEgressProblems = map[string]problemCase{
	"an HTTP egress without its keys": {
		"kind: statefun-kafka.v1/http-egress\nspec:\n  ID: shop/bank\n",
		"module.yaml:2: spec: missing key \"id\"\nmodule.yaml:2: spec: missing key \"url\"\nmodule.yaml:3: spec: unknown key \"ID\" (did you mean \"id\"?)"},
	"the address of a Kafka egress":         {httpEgressText("  address: bank:443\n"), `module.yaml:5: spec: unknown key "address" (write url: https://…)`},
	"the first name of perAddress":          {httpEgressText("  perInstance: 1\n"), `module.yaml:5: spec: unknown key "perInstance" (write perAddress)`},
	"a misspelt key":                        {httpEgressText("  perSeconds: 1\n"), `module.yaml:5: spec: unknown key "perSeconds" (did you mean "perSecond"?)`},
	"a key of the ingress":                  {httpEgressText("  tokens: t\n"), `module.yaml:5: spec: unknown key "tokens"`},
	"a service URL without scheme":          {httpURL("bank:443/v1"), `module.yaml:4: spec.url: the URL has scheme "bank": use https or http`},
	"a service URL that is a host":          {httpURL("bank.example.com/v1"), `module.yaml:4: spec.url: the URL has no scheme: begin it with https:// or http://`},
	"a service URL that begins with a port": {httpURL("127.0.0.1:80/v1"), `module.yaml:4: spec.url: the URL has no scheme: begin it with https:// or http://`},
	"a service on a Unix socket":            {httpURL("http+unix:///a.sock"), `module.yaml:4: spec.url: the URL has scheme "http+unix": use https or http`},
	"a service URL without host":            {httpURL("https:///v1"), `module.yaml:4: spec.url: the URL has no host`},
	"a service URL with a user":             {httpURL("https://me:hush@bank/v1"), `module.yaml:4: spec.url: the URL says who logs in: write that as a header, such as Authorization`},
	"a service URL with a query":            {httpURL("https://bank/v1?key=hush"), `module.yaml:4: spec.url: the URL has a query: requests lie below the URL, and each has a query of its own`},
	"a service URL with an empty query":     {httpURL("https://bank/v1?"), `module.yaml:4: spec.url: the URL has a query: requests lie below the URL, and each has a query of its own`},
	"a service URL with a fragment":         {httpURL("https://bank/v1#a"), `module.yaml:4: spec.url: the URL has a fragment, which no server gets: remove it`},
	"a service URL with a way up":           {httpURL("https://bank/v1/%2e%2e/"), `module.yaml:4: spec.url: the URL has the path element "..": write the path that it leads to`},
	"a service URL that is none":            {httpURL("https://me:hush@ba nk/"), `module.yaml:4: spec.url: not a URL: invalid character " " in host name`},
	"headers in a list":                     {httpEgressText("  headers: [{A: b}]\n"), `module.yaml:5: spec.headers: must be a map of keys and values, found a list`},
	"a header without a value":              {httpEgressText("  headers: {X-Shop: }\n"), `module.yaml:5: spec.headers.X-Shop: the header has no value (write one, or "" for an empty one)`},
	"a header with a colon in its name":     {httpEgressText("  headers: {\"X-Shop:\": a}\n"), `module.yaml:5: spec.headers: "X-Shop:" is not the name of a header: use letters, digits, dashes, underscores and dots`},
	"a header of the connection":            {httpEgressText("  headers: {Content-Length: 5}\n"), `module.yaml:5: spec.headers: header Content-Length is written by the worker itself: remove it`},
	"a header of two lines":                 {httpEgressText("  headers: {Authorization: \"hush\\nHost: a\"}\n"), `module.yaml:5: spec.headers.Authorization: the value has a line feed or another control character, which headers cannot have`},
	"a header in two ways of writing":       {httpEgressText("  headers:\n    x-shop: a\n    X-Shop: b\n"), `module.yaml:6: spec.headers.x-shop: is X-Shop in another case, and names of headers ignore case (keep one of them)`},
	"the header with the key":               {httpEgressText("  headers: {idempotency-key: a}\n"), `module.yaml:5: spec.headers.idempotency-key: each request has a value of its own there (remove it, or name another keyHeader)`},
	"a header that was printed as hidden":   {httpEgressText("  headers: {Authorization: '[hidden]'}\n"), `module.yaml:5: spec.headers.Authorization: [hidden] is not the secret itself: validate --print does not show secrets (write the secret, or ${directory:PATH:FILE} for that of a file)`},
	"a keyHeader of the connection":         {httpEgressText("  keyHeader: Host\n"), `module.yaml:5: spec.keyHeader: header Host is written by the worker itself: remove it`},
	"numbers of an HTTP egress out of range": {
		httpEgressText("  concurrent: 0\n  perSecond: -1\n  perAddress: 0\n  maxAttempts: 0\n  maxWaiting: 0\n  timeout: 0s\n  giveUpAfter: 0s\n  maxAnswer: 0kb\n"),
		"module.yaml:5: spec.concurrent: 0 is out of range: 1 to 2147483647\nmodule.yaml:6: spec.perSecond: -1 is out of range: 0 to 2147483647\n" +
			"module.yaml:7: spec.perAddress: 0 is out of range: 1 to 2147483647\nmodule.yaml:8: spec.maxAttempts: 0 is out of range: 1 to 2147483647\n" +
			"module.yaml:9: spec.maxWaiting: 0 is out of range: 1 to 2147483647\nmodule.yaml:10: spec.timeout: must be longer than zero\n" +
			"module.yaml:11: spec.giveUpAfter: must be longer than zero\nmodule.yaml:12: spec.maxAnswer: must be larger than zero"},
	"a client certificate without its key": {httpEgressText("  client_cert: c.pem\n"), `module.yaml:5: spec.client_cert: is given without client_key (give both or none)`},
	"an HTTP egress with the id of a Kafka egress": {
		strings.Replace(egressText(""), "a/out", "shop/bank", 1) + "---\n" + httpEgressText(""),
		`module.yaml:8: egress shop/bank is declared twice, first at module.yaml:3 (give it another id; to change single keys, write override in the place of spec)`},
	"a Kafka egress with the id of an HTTP egress": {
		httpEgressText("") + "---\n" + strings.Replace(egressText(""), "a/out", "shop/bank", 1),
		`module.yaml:8: egress shop/bank is declared twice, first at module.yaml:3 (give it another id; to change single keys, write override in the place of spec)`},
	"functions in the worker's namespace": {
		endpointText("statefun.http/*"),
		`module.yaml:3: functions statefun.http/*: the namespace statefun.http is the worker's own, for web clients that wait for an answer (give the functions another namespace)`},
}

// httpIngressProblems are wrong HTTP ingresses.
var httpIngressProblems = map[string]problemCase{
	"an HTTP ingress without its keys": {
		"kind: statefun-kafka.v1/http-ingress\nspec:\n  listens: a\n",
		"module.yaml:2: spec: missing key \"functions\"\nmodule.yaml:2: spec: missing key \"listen\"\nmodule.yaml:3: spec: unknown key \"listens\" (did you mean \"listen\"?)"},
	"the address and the id of a Kafka ingress": {
		httpIngressText("  id: a/b\n  address: a:1\n"),
		"module.yaml:5: spec: unknown key \"id\" (a web client names the function in its path: remove it)\nmodule.yaml:6: spec: unknown key \"address\" (write listen: HOST:PORT)"},
	"a port alone":        {httpListen("8080"), `module.yaml:3: spec.listen: "8080" is no address to listen on: write HOST:PORT, like 127.0.0.1:8080`},
	"a URL to listen on":  {httpListen("http://127.0.0.1:8080"), `module.yaml:3: spec.listen: "http://127.0.0.1:8080" is no address to listen on: write HOST:PORT, like 127.0.0.1:8080`},
	"a port out of range": {httpListen("127.0.0.1:80800"), `module.yaml:3: spec.listen: "127.0.0.1:80800" is no address to listen on: write HOST:PORT, like 127.0.0.1:8080`},
	"all addresses without tokens": {
		httpListen("0.0.0.0:8080"), `module.yaml:3: spec.listen: other machines reach 0.0.0.0:8080, and without tokens only this one may ask (give tokens, or listen on 127.0.0.1:8080)`},
	"a port of all addresses without tokens": {
		httpListen(":8080"), `module.yaml:3: spec.listen: other machines reach :8080, and without tokens only this one may ask (give tokens, or listen on 127.0.0.1:8080)`},
	"a name without tokens": {
		httpListen("shop:8080"), `module.yaml:3: spec.listen: other machines reach shop:8080, and without tokens only this one may ask (give tokens, or listen on 127.0.0.1:8080)`},
	"tls_cert without tls_key": {httpIngressText("  tls_cert: c.pem\n"), `module.yaml:5: spec.tls_cert: is given without tls_key (give both or none)`},
	"tls_key without tls_cert": {httpIngressText("  tls_key: k.pem\n"), `module.yaml:5: spec.tls_key: is given without tls_cert (give both or none)`},
	"no function to ask":       {httpFunctions("[]"), `module.yaml:4: spec.functions: the list is empty (name at least one function)`},
	"functions that are text":  {httpFunctions("[tail/f]"), `module.yaml:4: spec.functions[0]: must be a map of keys and values, found text`},
	"a function without its keys": {
		httpFunctions("[{target: tail/f}]"), "module.yaml:4: spec.functions[0]: missing key \"function\"\nmodule.yaml:4: spec.functions[0]: missing key \"valueType\" (add a line such as valueType: shop/Order, or read: [balance] if clients only read)\n" +
			"module.yaml:4: spec.functions[0]: unknown key \"target\""},
	"a whole namespace of functions": {
		httpFunctions("[{function: tail/*, valueType: tail/v}]"), `module.yaml:4: spec.functions[0].function: "tail/*" is no function: name each function that may be asked`},
	"a function that is asked in two ways": {
		httpFunctions("\n    - {function: tail/f, valueType: tail/v}\n    - {function: tail/f, valueType: tail/w}"),
		`module.yaml:6: spec.functions[1].function: function tail/f is given twice, first on line 5 (keep one of them)`},
	"a type that is a number": {httpFunctions("[{function: tail/f, valueType: 5}]"), `module.yaml:4: spec.functions[0].valueType: must be text, found a number (put it in quotes)`},
	"a type that has no JSON": {
		httpFunctions("[{function: tail/f, valueType: io.statefun.types/string}]"),
		`module.yaml:4: spec.functions[0].valueType: the body is JSON, which a value of type io.statefun.types/string is not (give the type that the function has for JSON)`},
	"answer that is no flag": {httpFunctions("[{function: tail/f, valueType: tail/v, answer: maybe}]"), `module.yaml:4: spec.functions[0].answer: "maybe" must be true or false`},
	"numbers of an HTTP ingress out of range": {
		httpIngressText("  wait: -1s\n  keepAnswers: 0s\n  maxBody: 0\n  maxOpen: 0\n"),
		"module.yaml:5: spec.wait: \"-1s\" is not a duration: write a whole number and a unit, as 10s, 5 min or 250ms\nmodule.yaml:6: spec.keepAnswers: must be longer than zero\n" +
			"module.yaml:7: spec.maxBody: must be larger than zero\nmodule.yaml:8: spec.maxOpen: 0 is out of range: 1 to 2147483647"},
}

func TestOneAddressHasOneHTTPIngress(t *testing.T) {
	for name, c := range map[string]struct {
		first, second string
		taken         bool
	}{
		"the same":                            {"127.0.0.1:8080", "127.0.0.1:8080", true},
		"two names of one":                    {"127.0.0.1:8080", "localhost:8080", true},
		"all, and one of them":                {"0.0.0.0:8080", "127.0.0.1:8080", true},
		"one, and all":                        {"127.0.0.1:8080", ":8080", true},
		"all of IPv6 and all":                 {"'[::]:8080'", "0.0.0.0:8080", true},
		"two ports":                           {"127.0.0.1:8080", "127.0.0.1:8081", false},
		"two addresses of one machine":        {"127.0.0.1:8080", "127.0.0.2:8080", false},
		"two addresses, also of two families": {"127.0.0.1:8080", "'[::1]:8080'", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text := httpListen(c.first) + "  tokens: t\n---\n" + httpListen(c.second) + "  tokens: t\n" + tail
			_, err := loadAside(t, text, Options{})
			got := problemLines(t, err)
			if !c.taken && got != "" || c.taken && !(strings.Contains(got, "module.yaml:9: spec.listen: the HTTP ingress at ") && strings.Contains(got, "module.yaml:3 has this address (give one of them another port; to change single keys, write override in the place of spec)")) {
				t.Errorf("got %q", got)
			}
		})
	}
}

func TestAnHTTPIngressWarnsOfFunctionsThatNoEndpointServes(t *testing.T) {
	m := mustLoad(t, strings.Replace(httpFunctions("[{function: shop/f, valueType: tail/v}]"), "127.0.0.1", "localhost", 1)+tail)
	if got, want := lines(m.Warnings), `module.yaml:4: no endpoint serves function shop/f: the HTTP ingress on localhost:8080 refuses requests to it`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// An application may have no other inputs. Nothing but its document can tell its id and its cluster then.
func TestAnHTTPIngressIsIngressEnough(t *testing.T) {
	const application = "---\nkind: statefun-kafka.v1/application\nspec:\n"
	m := mustLoad(t, httpIngressText("")+tailEndpoint+application+"  id: shop\n  brokers: kafka:9092\n")
	if m.Application.ID != "shop" || m.Application.DeadLetter.Topic != "shop-dead-letter" || len(m.Brokers) != 1 {
		t.Errorf("%+v", m)
	}
	for given, want := range map[string]string{
		"  id: shop\n":            `module.yaml: no Kafka brokers are given (write brokers: host:port in a document of kind statefun-kafka.v1/application, or give --brokers / Options.Brokers)`,
		"  brokers: kafka:9092\n": `module.yaml: the application has no id: its topics are named after it (write id in a document of kind statefun-kafka.v1/application, or give --application-id / the id of embedded.New)`,
	} {
		_, err := loadText(t, httpIngressText("")+tailEndpoint+application+given, Options{})
		if got := problemLines(t, err); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestAnHTTPEgressIsNoIngress(t *testing.T) {
	_, err := loadText(t, httpEgressText("")+tailEndpoint, Options{})
	if got := problemLines(t, err); !strings.Contains(got, "no ingress is declared") {
		t.Errorf("got %q", got)
	}
}

func TestASinkHasNoIDOfAnHTTPEgress(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("module.yaml", []byte(httpEgressText("")+tail), 0o600); err != nil {
		t.Fatal(err)
	}
	sink := Sink{ID: protocol.TypeName{Namespace: "shop", Name: "bank"}, Position: Position{"main.go", 42, 0}}
	_, err := Assemble([]string{"module.yaml"}, Parts{Sinks: []Sink{sink}}, Options{})
	if got, want := problemLines(t, err), "main.go:42: sink shop/bank has the id of an egress, declared at module.yaml:3 (give it another id)"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// A header goes to the service as it is, and to people without its secrets.
func TestSecretsOfHeadersAreNeverShown(t *testing.T) {
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "bank"), []byte("s3same\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	environment := map[string]string{"BANK": "s3same", "SHOP": "eu-1", "BANK_TOKEN": "s3same"}
	getenv := func(name string) (string, bool) { value, ok := environment[name]; return value, ok }
	inFile := "${directory:" + folder + ":bank}"
	for _, c := range []struct{ header, value, sent, shown string }{
		{"Authorization", "Bearer " + inFile, "Bearer s3same", "Bearer " + inFile},
		{"Authorization", "Bearer ${BANK}", "Bearer s3same", "Bearer ${BANK}"},
		{"Authorization", "Bearer ${BANK_TOKEN:-none}", "Bearer s3same", "Bearer ${BANK_TOKEN}"},
		{"Authorization", "Bearer s3same", "Bearer s3same", redacted},
		{"Authorization", "Bearer x${BANK}", "Bearer xs3same", redacted},
		{"Authorization", "Bearer $${s3same}", "Bearer ${s3same}", redacted},
		{"X-Api-Key", "s3same", "s3same", redacted},
		{"PRIVATE-TOKEN", "s3same", "s3same", redacted},
		{"Cookie", "id=s3same", "id=s3same", redacted},
		{"X-Custom", "Basic s3same", "Basic s3same", redacted},
		{"X-Custom", "a ${BANK_TOKEN}", "a s3same", "a ${BANK_TOKEN}"},
		{"X-Shop", "${SHOP}", "eu-1", "eu-1"},
		{"X-Shop", "$${X} ${SHOP:-b}", "${X} eu-1", "${X} eu-1"},
		{"Api-Version", "2026-01-01", "2026-01-01", "2026-01-01"},
	} {
		r := newReader(Options{Getenv: getenv})
		r.read("module.yaml", []byte(httpEgressText("  headers: {"+c.header+": '"+c.value+"'}\n")+tail))
		r.readDocuments()
		m, err := r.finish()
		if err != nil {
			t.Fatal(err)
		}
		h := m.HTTPEgresses[0].Headers[0]
		if h.Value != c.sent || h.Shown() != c.shown {
			t.Errorf("%s: %s: sends %q and shows %q", c.header, c.value, h.Value, h.Shown())
		}
		if c.shown != redacted {
			checkPrinted(t, m, Options{Getenv: getenv})
		}
		if text, err := m.YAML(); err != nil || strings.Contains(strings.ReplaceAll(string(text), c.shown, ""), "s3same") {
			t.Errorf("%v, printed:\n%s", err, text)
		}
	}
}

func TestTheURLOfAServiceHidesTheSecretInItsPath(t *testing.T) {
	r := newReader(Options{Getenv: func(name string) (string, bool) { return "s3same", name == "HOOK_TOKEN" }})
	r.read("module.yaml", []byte(httpURL("https://hooks.example.com/a/${HOOK_TOKEN}")+tail))
	r.readDocuments()
	m, err := r.finish()
	if err != nil {
		t.Fatal(err)
	}
	e := &m.HTTPEgresses[0]
	if e.URL != "https://hooks.example.com/a/s3same" || e.Shown() != "https://hooks.example.com/a/${HOOK_TOKEN}" {
		t.Errorf("URL %s, shown as %s", e.URL, e.Shown())
	}
	checkPrinted(t, m, r.opt)
}

// The functions are the program's, and a file beside it says who may ask them and which service they ask.
func TestAProgramLoadsHTTPEgressesAndIngressesFromFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("module.yaml", []byte(httpEgressText("")+"---\n"+httpIngressText("")), 0o600); err != nil {
		t.Fatal(err)
	}
	functions := DefaultEndpoint()
	functions.Functions, functions.Transport = Pattern{"tail", "f"}, DefaultTransport(TransportInProcess)
	parts := Parts{Application: &Application{ID: "shop"}, Endpoints: []Endpoint{functions}}
	m, err := Assemble([]string{"module.yaml"}, parts, Options{Brokers: []string{"kafka:9092"}})
	if err != nil || len(m.HTTPEgresses) != 1 || len(m.HTTPIngresses) != 1 || len(m.Warnings) > 0 {
		t.Fatalf("%v: %+v", err, m)
	}
	parts.Endpoints[0].Functions = Pattern{"statefun.http", "f"}
	if _, err = Assemble([]string{"module.yaml"}, parts, Options{Brokers: []string{"kafka:9092"}}); err == nil || !strings.Contains(err.Error(), "the namespace statefun.http is the worker's own") {
		t.Errorf("the program serves functions in the worker's namespace: %v", err)
	}
}

// StateFun does not have these kinds, so nobody relies on keys that are ignored.
func TestAnUnknownKeyOfOurKindsIsAProblem(t *testing.T) {
	text := httpEgressText("  perSeconds: 1\n") + tail
	if _, err := loadText(t, text, Options{}); err == nil {
		t.Error("a misspelt limit is only a warning")
	}
	if m, err := loadText(t, text, Options{Lenient: true}); err != nil || len(m.Warnings) != 1 {
		t.Errorf("%v: %+v", err, m)
	}
}

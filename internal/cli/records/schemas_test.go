package records_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/devregistry"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

const (
	idSchema    = `{"type":"record","name":"Key","fields":[{"name":"id","type":"long"}]}`
	orderSchema = `{"type":"record","name":"Order","fields":[{"name":"cents","type":"long"}]}`
)

// withRegistry is the greeter's module with schemas for keys and values of its ingress, and for the values of its egress.
func withRegistry(text, url string) string {
	text = strings.Replace(text, "  topics:\n", "  keyFormat: registry\n  valueFormat: registry\n  topics:\n", 1)
	return text + "  valueFormat: registry\n---\nkind: statefun-kafka.v1/registry\nspec: {url: \"" + url + "\"}\n"
}

// startRegistry gives the URL of a registry with subjects and their schemas in Avro, whose ids count from 1.
func startRegistry(t *testing.T, pairs ...string) string {
	t.Helper()
	r, err := devregistry.Start(devregistry.Config{Listen: memnet.Listen})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	for i := 0; i < len(pairs); i += 2 {
		if _, err := r.Set(pairs[i], schemas.Avro, pairs[i+1]); err != nil {
			t.Fatal(err)
		}
	}
	return "http://" + r.Addr()
}

// serveRefusal gives the URL of a registry that accepts no password.
func serveRefusal(t *testing.T) string {
	return clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })).URL
}

// tailed gives the first records of a topic.
func tailed(t *testing.T, topic string, n int, more ...string) (out, err string) {
	t.Helper()
	return clitest.Run(t, clitest.ExitOK, append([]string{"tail", "-t", topic, "--from-start", "--max", fmt.Sprint(n)}, more...))
}

func TestRecordsAreSentAndShownWithTheirSchemas(t *testing.T) {
	virtual.Test(t, testRecordsAreSentAndShownWithTheirSchemas)
}

func testRecordsAreSentAndShownWithTheirSchemas(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1}, broker.Topic{Name: "greetings", Partitions: 1}, broker.Topic{Name: "plain", Partitions: 1})
	url := startRegistry(t, "names-key", idSchema, "names-value", orderSchema, "greetings-value", `"string"`)
	path := clitest.WriteModule(t, withRegistry(clitest.Greeter, url), addr)
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, `7={"cents":5}`, "--json", `{"key":"8","value":null}`})
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "--registry", url, "-t", "names", `9={"cents":"6"}`})
	const want = "7={\"cents\":5} (schema 2, key schema 1)\n8= (key schema 1)\n9={\"cents\":6} (schema 2, key schema 1)\n"
	for _, flags := range [][]string{{"-m", path}, {"-b", addr, "--registry", url}} {
		if out, _ := tailed(t, "names", 3, flags...); out != want {
			t.Errorf("with %s: %q", flags[0], out)
		}
	}

	decoded, _ := tailed(t, "names", 1, "-m", path, "-o", "json")
	clitest.Has(t, decoded, `"key":"7","keyBase64":"AAAAAAEO","keySchema":"1","value":"{\"cents\":5}","valueBase64":"AAAAAAIK","valueSchema":"2"}`)
	raw, hint := tailed(t, "names", 1, "-b", addr, "-o", "json")
	clitest.Has(t, hint, "give --registry")
	withoutBytes := regexp.MustCompile(`"\w+Base64":"[^"]*",`).ReplaceAllString(decoded, "")
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path}, clitest.WithInput(decoded+raw+withoutBytes))
	if out, _ := tailed(t, "names", 6, "-m", path); out != want+strings.Repeat("7={\"cents\":5} (schema 2, key schema 1)\n", 3) {
		t.Errorf("sent again: %q", out)
	}

	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "-t", "greetings", "ada=hello"})
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "-t", "plain", "ada=hello"})
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "-t", "plain", "--value-subject", "greetings-value", "bob=hi"})
	greetings, _ := tailed(t, "greetings", 1, "-m", path)
	plain, _ := tailed(t, "plain", 2, "-m", path)
	if greetings != "ada=\"hello\" (schema 3)\n" || plain != "ada=hello\nbob=\"hi\" (schema 3)\n" {
		t.Errorf("of the egress: %q; without a subject: %q", greetings, plain)
	}

	locked := strings.Replace(serveRefusal(t), "//", "//ada:secret@", 1)
	out, _ := tailed(t, "greetings", 1, "-m", path, "--registry", locked)
	clitest.Has(t, out, `ada="\x00\x00\x00\x00\x03\nhello" (schema 3, value not decoded: `, "status 401")
	_, stderr := clitest.Run(t, clitest.ExitFailure, []string{"send", "-m", path, "--registry", locked, `7={"cents":5}`})
	if clitest.Has(t, stderr, "status 401"); strings.Contains(out+stderr, "secret") {
		t.Errorf("the password is shown: %s%s", out, stderr)
	}
}

func TestRecordsThatDoNotFitTheirSchemasAreNotSent(t *testing.T) {
	virtual.Test(t, testRecordsThatDoNotFitTheirSchemasAreNotSent)
}

func testRecordsThatDoNotFitTheirSchemasAreNotSent(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	path := clitest.WriteModule(t, withRegistry(clitest.Greeter, startRegistry(t, "names-key", idSchema, "names-value", orderSchema)), addr)
	for _, tt := range []struct {
		code int
		want string
		args []string
	}{
		{clitest.ExitUsage, "schema 2 of subject names-value: field cents", []string{`7={"cents":5}`, `8={"cents":"many"}`}},
		{clitest.ExitUsage, "schema 1 of subject names-key", []string{`ada={"cents":5}`}},
		{clitest.ExitUsage, "--type cannot be used", []string{"--type", "io.statefun.types/int", "7=5"}},
		{clitest.ExitUsage, "write %2F for a slash", []string{"--registry", startRegistry(t) + "/secret@one.invalid", "7=5"}},
		{clitest.ExitUsage, "--registry: want a URL", []string{"--registry", "other", "7=5"}},
		{clitest.ExitFailure, "has no subject other", []string{"--value-subject", "other", "7=5"}},
	} {
		_, stderr := clitest.Run(t, tt.code, append([]string{"send", "-m", path}, tt.args...))
		clitest.Has(t, stderr, tt.want)
	}
	if n := topicsOf(t, addr)["names"]; n != 0 {
		t.Errorf("%d records were sent", n)
	}
}

func TestRecordsOfKafkaConnectAreShownWithoutTheirSchema(t *testing.T) {
	virtual.Test(t, testRecordsOfKafkaConnectAreShownWithoutTheirSchema)
}

func testRecordsOfKafkaConnectAreShownWithoutTheirSchema(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	path := clitest.WriteModule(t, strings.Replace(clitest.Greeter, "  topics:\n", "  keyFormat: connect-json\n  valueFormat: connect-json\n  topics:\n", 1), addr)
	const original = `{"schema":{},"payload":{"id":7}}={"schema":{},"payload":"hi"}`
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "names", original})
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, `ada="hello"`})
	if out, _ := tailed(t, "names", 2, "-m", path); out != "7=\"hi\"\nada=\"hello\"\n" {
		t.Errorf("shown as %q", out)
	}
	line, _ := tailed(t, "names", 1, "-m", path, "-o", "json")
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path}, clitest.WithInput(line))
	if out, _ := tailed(t, "names", 3, "-b", addr); out != original+"\n\"ada\"=\"hello\"\n"+original+"\n" {
		t.Errorf("the topic has %q", out)
	}
}

// greeterWithRegistry has no schemas for the egress, because the function sends no JSON.
func greeterWithRegistry(t *testing.T, url string) string {
	return strings.Replace(withRegistry(clitest.GreeterAt(clitest.ServeGreeter(t).URL), url), "  valueFormat: registry\n---", "---", 1)
}

func TestDevHasARegistryThatCommandsFind(t *testing.T) {
	virtual.Test(t, testDevHasARegistryThatCommandsFind)
}

func testDevHasARegistryThatCommandsFind(t *testing.T) {
	cache := t.TempDir()
	path := clitest.WriteModule(t, greeterWithRegistry(t, "https://nowhere.invalid"), "127.0.0.1:1")
	key, text := clitest.WriteText(t, "id.avsc", idSchema), clitest.WriteText(t, "text.avsc", `"string"`)
	c := clitest.Start(t, clitest.DevArgs(t, path, "--registry-addr", "127.0.0.1:0", "--topic", "greetings:1", "--schema", "names-key="+key, "--schema", "names-value="+text,
		"--schema", "orders="+clitest.WriteText(t, "order.avsc", orderSchema)), clitest.WithEnv("XDG_CACHE_HOME", cache))
	url := c.Out.Await(t, `Schema registry: (http://127\.0\.0\.1:\d+)\n`)
	admin := c.Err.Await(t, clitest.AdminPattern)
	clitest.AwaitReady(t, c, admin)
	if _, subjects := clitest.Get(t, url+"/subjects"); subjects != `["names-key","names-value","orders"]`+"\n" {
		t.Errorf("it has %s", subjects)
	}
	there := clitest.WithEnv("STATEFUN_ADMIN_ADDR", admin, "XDG_CACHE_HOME", cache)
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "--value-subject", "orders", `7={"cents":5}`}, there) // which is no string
	clitest.Run(t, clitest.ExitOK, []string{"send", "7=hello"}, there)
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"tail", "-t", "greetings", "--from-start", "--max", "1"}, there)
	clitest.Has(t, out, "7=hello no. 1\n")

	out, _ = clitest.Run(t, clitest.ExitOK, []string{"dead-letters", "--prefix", "7"}, there)
	clitest.Has(t, strings.Join(strings.Fields(out), " "), `ago 7 undecodable {"cents":5} (schema 3)`)
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"dead-letters", "--prefix", "8"}, there)
	clitest.Has(t, out, "no dead letter")
	_, list := clitest.Get(t, "http://"+admin+"/api/v1/dead-letters")
	clitest.Has(t, list, `"decoded":{"key":"7","keySchema":"1","value":"{\"cents\":5}","valueSchema":"3"}`, base64.StdEncoding.EncodeToString([]byte{0, 0, 0, 0, 3, 10}))
	_, page := clitest.Get(t, "http://"+admin+"/dead-letters")
	clitest.Has(t, page, `>7</span><br>`, "{&#34;cents&#34;:5}", "schema 3")
}

func TestDevChecksSchemasBeforeItStarts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		path := clitest.WriteModule(t, clitest.Greeter, "127.0.0.1:1")
		for want, flag := range map[string]string{
			"want SUBJECT=FILE": "order.avsc", "must end in .avsc": "a=order.txt", "no such file": "a=missing.avsc",
			"not valid as PROTOBUF": "a=" + clitest.WriteText(t, "order.proto", orderSchema),
		} {
			_, stderr := clitest.Run(t, clitest.ExitUsage, clitest.DevArgs(t, path, "--schema", flag))
			clitest.Has(t, stderr, want)
		}
	})
}

func TestDoctorAsksTheRegistry(t *testing.T) {
	virtual.Test(t, testDoctorAsksTheRegistry)
}

func testDoctorAsksTheRegistry(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	url, locked := startRegistry(t, "names-value", orderSchema), serveRefusal(t)
	doctor := func(url string) string {
		out, _ := clitest.Run(t, clitest.ExitFailure, []string{"doctor", "-m", clitest.WriteModule(t, withRegistry(clitest.Greeter, url), addr), "--endpoints=false", "-t", "greetings"})
		return strings.Join(strings.Fields(out), " ")
	}
	clitest.Has(t, doctor(url+","+locked), "ok registry.reachable registry main: "+url, "warning registry.reachable registry main: "+locked,
		"ok registry.subjects subject names-value: schema 1", "unknown registry.subjects subject names-key: not in",
		"broken registry.subjects subject greetings-value: not in")
	out := doctor(strings.Replace(locked, "//", "//ada:secret@", 1))
	if clitest.Has(t, out, "broken registry.reachable", "status 401"); strings.Contains(out, "secret") || strings.Contains(out, "registry.subjects") {
		t.Errorf("of a registry that rejects the password: %s", out)
	}
}

func TestATopicWithSchemasBecomesAState(t *testing.T) {
	virtual.Test(t, testATopicWithSchemasBecomesAState)
}

func testATopicWithSchemasBecomesAState(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1}, broker.Topic{Name: "users", Partitions: 1})
	url := startRegistry(t, "users-key", idSchema, "users-value", orderSchema)
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "--registry", url, "-t", "users", `7={"cents":5}`, `8={"cents":1}`, `7={"cents":6}`, "8=null"})
	imported := func(code int, text string) string {
		out, stderr := clitest.Run(t, code, []string{"state", "import", "-m", clitest.WriteModule(t, text, addr), "--topic", "users", "--function", "greeter/person",
			"--state", "order", "--type", "shop/Order", "--key-format", "registry", "--value-format", "registry"})
		return out + stderr
	}
	clitest.Has(t, imported(clitest.ExitFailure, clitest.Greeter), "the module has no schema registry")
	clitest.Has(t, imported(clitest.ExitFailure, withRegistry(clitest.Greeter, serveRefusal(t))), "nothing was imported", "status 401")
	imported(clitest.ExitOK, withRegistry(clitest.Greeter, url))
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"state", "export", "-m", clitest.WriteModule(t, clitest.Greeter, addr), "-"})
	if clitest.Has(t, out, `"id":"7"`, `cents`, "6}"); strings.Contains(out, `"id":"8"`) {
		t.Errorf("a deleted key has a state: %s", out)
	}
}

func TestBenchWritesKeysAndValuesWithTheirSchemas(t *testing.T) {
	virtual.Test(t, testBenchWritesKeysAndValuesWithTheirSchemas)
}

func testBenchWritesKeysAndValuesWithTheirSchemas(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	path := clitest.WriteModule(t, greeterWithRegistry(t, startRegistry(t, "names-key", idSchema, "names-value", `"string"`)), addr)
	args := []string{"bench", "-m", path, "-b", addr, "--records", "20", "--ids", "5", "--rate", "20", "--for", "2s", "-o", "json", "7=hello"}
	out, _ := clitest.Run(t, clitest.ExitOK, args)
	clitest.Has(t, strings.Join(strings.Fields(out), ""), `"function":"greeter/person"`, `"inputs":20`)
}

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const currentSDK = "../../python/src"

// kiosk is the application of testdata/kiosk.py, with a generated module.
type kiosk struct {
	*app
	file      string
	functions *functionServers
	web       string
	receipts  *reader.Reader
}

func newKiosk(t *testing.T) *kiosk {
	t.Parallel()
	c := needBroker(t, embedded)
	a := newApp(t, c)
	for _, topic := range []string{"items", "payments", "receipts"} {
		c.createTopic(t, a.topic(topic), 2)
	}
	return &kiosk{
		app: a, file: "testdata/kiosk.py", functions: newFunctionServers(t, nil), web: realkafka.FreeAddress(t), receipts: c.read(t, a.topic("receipts")),
	}
}

func (s *kiosk) python(sdk string, env []string, command string, flags ...string) *exec.Cmd {
	interpreter, err := sdks.PythonTools(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	cmd := exec.Command(interpreter, append([]string{"-m", "statefun_kafka", command, s.file}, flags...)...)
	cmd.Env = append(append(os.Environ(), "PYTHONPATH="+sdk, "APPLICATION="+s.id), env...)
	return cmd
}

// generate sets and returns a module with brokers that do not exist, which --brokers has to replace.
func (s *kiosk) generate(env ...string) string {
	cmd := s.python(currentSDK, env, "module", "--brokers", "127.0.0.1:1", "--url", s.functions.url, "--web-addr", s.web)
	cmd.Stderr = s.t.Output()
	text, err := cmd.Output()
	if err != nil {
		s.t.Fatal(err)
	}
	s.setModule(string(text))
	return string(text)
}

// deploy starts a server, which gets all calls from now on.
func (s *kiosk) deploy(sdk string, env ...string) { s.functions.use(s.serve(sdk, env...)) }

func (s *kiosk) serve(sdk string, env ...string) *url.URL {
	address := realkafka.FreeAddress(s.t)
	_, port, _ := net.SplitHostPort(address)
	startCommand(s.t, "functions", s.python(sdk, env, "serve", "--port", port)).awaitLine(s.t, "served at")
	return &url.URL{Scheme: "http", Host: address}
}

func (s *kiosk) send(topic, value string, keys int) {
	var records []*kgo.Record
	for key := range keys {
		records = append(records, &kgo.Record{Topic: s.topic(topic), Key: fmt.Append(nil, topic, key), Value: []byte(value)})
	}
	s.cluster.send(s.t, records...)
}

func (s *kiosk) awaitReceipts(keys int) {
	wait.Until(s.t, fmt.Sprint(keys, " receipts"), func() bool { return len(s.receipts.Keys(s.topic("receipts"))) == keys })
}

func (s *kiosk) awaitStatus(w *worker, code int, part string) {
	wait.Until(s.t, "the status to say "+part, func() bool {
		text, got := w.command("status", "--check")
		return got == code && strings.Contains(strings.Join(strings.Fields(text), " "), part)
	})
}

func TestRecordsOfANewClassWaitForTheNewServers(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"current", "previous"} {
		t.Run(name, func(t *testing.T) {
			s, sdk := newKiosk(t), currentSDK
			if name == "previous" {
				sdk = previousSDK(t)
			}
			s.deploy(sdk, "RELEASE=1")
			s.generate("RELEASE=2")
			w := s.startReady()
			s.send("items", `{"name":"tea"}`, 1) // The answer lets the payments share requests.
			s.awaitReceipts(1)
			s.send("payments", `{"cents":5}`, 40)
			s.awaitStatus(w, 1, ", so failed messages of")
			s.deploy(currentSDK, "RELEASE=2")
			s.awaitReceipts(41)
			s.awaitStatus(w, 0, "all is well")
			s.send("payments", `{"cents":"many"}`, 1)
			wait.Until(t, "an invalid record to be given up", func() bool { return w.metric("statefun_worker_invalid_records_total") == 1 })
		})
	}
}

func TestAReleasedWorkerRunsAGeneratedModuleWithNewerServers(t *testing.T) {
	s := newKiosk(t)
	s.program = previousProgram(t)
	s.deploy(currentSDK, "RELEASE=2")
	s.generate("RELEASE=1")
	s.startReady()
	s.send("items", `{"name":"tea"}`, 5)
	s.awaitReceipts(5)
}

func TestASettingOfTheMachineThatGeneratedTheModuleIsReported(t *testing.T) {
	s := newKiosk(t)
	s.deploy(currentSDK, "RELEASE=1")
	module := s.generate("RELEASE=1", "BANK_URL=http://127.0.0.1:1/sandbox")
	s.awaitStatus(s.startReady(), 1, "/bank: url is")
	if text := s.run(1, "doctor"); !strings.Contains(text, "/bank: url is") || strings.Contains(text, "live-secret") {
		t.Errorf("doctor must name the key, and not the path:\n%s", text)
	}
	s.setModule(module, "---\nkind: statefun-kafka.v1/http-egress\noverride: {id: %[1]s/bank, url: 'http://127.0.0.1:1/meant'}\n")
	s.run(0, "doctor")
	s.functions.use(withoutDeclarations(t, s.serve(currentSDK, "RELEASE=1")))
	if text := s.run(0, "doctor"); !strings.Contains(text, "does not list its declarations") {
		t.Errorf("doctor must say that such a server cannot be compared:\n%s", text)
	}
}

// withoutDeclarations stands for a server that takes the question for its declarations for a bad call.
func withoutDeclarations(t *testing.T, server *url.URL) *url.URL {
	proxy := httputil.NewSingleHostReverseProxy(server)
	return &url.URL{Scheme: "http", Host: serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || bytes.HasPrefix(body, []byte(`{"declarations"`)) {
			http.Error(w, "this is no call", http.StatusBadRequest)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(w, r)
	})).addr}
}

func TestBrokersReplaceTheAddressOfAnApplicationWithoutTopics(t *testing.T) {
	s := newKiosk(t)
	s.deploy(currentSDK, "RELEASE=0")
	s.setModule(s.generate("RELEASE=0"), "---\nkind: statefun-kafka.v1/http-ingress\noverride: {functions: [{function: %[1]s/kiosk, answer: false}]}\n")
	if text, code := s.command("validate", s.module); code != 0 {
		t.Errorf("the module does not name its application:\n%s", text)
	}
	s.startReady()
	answer, err := http.Post(fmt.Sprintf("http://%s/%s/kiosk/ada", s.web, s.id), "application/json", strings.NewReader(`{"name":"tea"}`))
	if err != nil || answer.StatusCode != http.StatusNoContent {
		t.Fatal(answer, err)
	}
	answer.Body.Close()
	s.awaitReceipts(1)
	if r := s.receipts.Of(s.topic("receipts"), "ada")[0]; !r.Attrs.IsTransactional() {
		t.Errorf("the receipt was not written in a transaction: %+v", r)
	}
}

package limits

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const moduleText = `kind: io.statefun.endpoints.v2/http
spec: {functions: shop/*, urlPathTemplate: %q}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/in
  address: %s
  consumerGroupId: shop
  startupPosition: {type: earliest}
  topics: [{topic: in, valueType: shop/Text, targets: [shop/quick]}]
---
kind: statefun-kafka.v1/http-ingress
spec:
  listen: 127.0.0.1:0
  tokens: %s
  functions:
    - {function: shop/quick, valueType: shop/Text, answer: false}
    - {function: shop/stuck, valueType: shop/Text}
    - {function: shop/hook, valueType: shop/Text, anonymous: true}
`

// shop is a worker with its broker. Only shop/quick ever returns from a call.
type shop struct {
	*process.Worker
	web    string
	kafka  *kgo.Client
	called sync.Map // the ids of shop/quick
}

func start(t *testing.T) *shop {
	s, folder := &shop{}, t.TempDir()
	program, module, tokens := filepath.Join(folder, "statefun-kafka"), filepath.Join(folder, "module.yaml"), filepath.Join(folder, "tokens")
	must(t, process.Build(t.Context(), program))
	handler, err := statefun.NewHandler(statefun.Function{Type: "shop/*", Invoke: func(ctx *statefun.Context, _ statefun.Message) error {
		if ctx.Self().Type != "shop/quick" {
			<-t.Context().Done()
		}
		s.called.Store(ctx.Self().ID, true)
		return nil
	}})
	must(t, err)
	functions := httptest.NewServer(handler)
	t.Cleanup(functions.Close)
	address := regexp.MustCompile(`127\.0\.0\.1:[1-9]\d*`)
	broker := process.Run(t, folder, "broker", exec.Command(program, "broker", "--addr", "127.0.0.1:0", "--topic", "in:2")).AwaitMatch(t.Context(), address)
	if broker == nil {
		t.Fatal("the broker does not start")
	}
	must(t, os.WriteFile(tokens, fmt.Appendf(nil, "shop client %x\n", sha256.Sum256([]byte("token"))), 0o600))
	must(t, os.WriteFile(module, fmt.Appendf(nil, moduleText, functions.URL, broker[0], tokens), 0o600))
	s.Worker = process.RunWorker(t, folder, "worker", exec.Command("sh", "-c", `ulimit -n 1024 && ulimit -d 1048576 && GOMEMLIMIT=900MiB exec "$@"`, "sh",
		program, "run", "--module", module, "--state-dir", filepath.Join(folder, "state"), "--admin-addr", "127.0.0.1:0", "--log-format", "json",
		"--drain", "1s")) // Calls never return here, and the default would leave a busy disk under two seconds for the stop.
	must(t, s.AwaitReady(t.Context()))
	s.web = process.Attribute(s.Find("web clients can send requests"), "listen")
	s.kafka, err = kgo.NewClient(kgo.SeedBrokers(broker[0]))
	must(t, err)
	t.Cleanup(s.kafka.Close)
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// crowd opens connections that send a text each, with their number in place of #. They read nothing, and stay until the test ends.
func crowd(t *testing.T, address string, n int, text string) {
	head, rest, numbered := strings.Cut(text, "#")
	var sending sync.WaitGroup
	for i := range n {
		c, err := (&net.Dialer{}).DialContext(wait.Context(t), "tcp", address)
		must(t, err)
		t.Cleanup(func() { c.Close() })
		parts := []string{head}
		if numbered {
			parts = append(parts, fmt.Sprint(i), rest)
		}
		sending.Go(func() {
			for _, part := range parts {
				_, _ = io.WriteString(c, part) // the worker may close the connection
			}
		})
	}
	sent := make(chan struct{})
	go func() { sending.Wait(); close(sent) }()
	wait.Receive(t, "the crowd to send", sent)
}

func post(path, headers string, length, sent int) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: shop\r\nContent-Type: application/json\r\nContent-Length: %d\r\n%s\r\n%s",
		path, length, headers, strings.Repeat("1", sent))
}

// serves sends a request to shop/quick until it is not told to try again.
func (s *shop) serves(t *testing.T) {
	client := &http.Client{Timeout: wait.Patience, Transport: &http.Transport{DisableKeepAlives: true}}
	wait.Until(t, "a client to be served", func() bool {
		answer, err := client.Post("http://any:token@"+s.web+"/shop/quick/c", "application/json", strings.NewReader("1"))
		must(t, err)
		answer.Body.Close()
		if answer.StatusCode != http.StatusNoContent && answer.StatusCode != http.StatusServiceUnavailable {
			t.Fatalf("a client gets status %d", answer.StatusCode)
		}
		return answer.StatusCode == http.StatusNoContent
	})
}

// goesOn checks the topics, the admin address and the limits.
func (s *shop) goesOn(t *testing.T) {
	for i := range 4 { // a reader that waits for the budget has brought one batch before
		id := fmt.Sprint(t.Name(), i)
		must(t, s.kafka.ProduceSync(wait.Context(t), &kgo.Record{Topic: "in", Key: []byte(id), Value: []byte("1")}).FirstErr())
		wait.Until(t, "a record to be processed", func() bool { _, is := s.called.Load(id); return is || s.Ended() })
	}
	if status, body := s.Get("/api/v1/functions"); status != http.StatusOK {
		t.Fatalf("the admin API answers %d, %s", status, body)
	}
	files, _ := s.Metric("process_open_fds")
	t.Logf("%.0f files, at most %d MiB so far", files, s.PeakMemory()>>20)
	if files > 768 || s.Count("too many open files") > 0 {
		t.Errorf("%.0f files are open; %s", files, s.Find("too many open files"))
	}
}

func TestCrowdsOfClientsLeaveTheRestItsShare(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	t.Setenv("STATEFUN_E2E_RACE", "") // the race detector needs more than the cap
	s := start(t)
	const token = "Authorization: Bearer token\r\n"
	for _, c := range []struct {
		name, address string
		n             int
		text          string
		othersServed  bool // else the crowd has tokens and waits for answers, so it may have all places
	}{
		{"idle", s.web, 1100, "GET /healthz HTTP/1.1\r\nHost: shop\r\n\r\n", true},
		{"idle at the admin address", s.Admin(), 1100, "GET /healthz HTTP/1.1\r\nHost: shop\r\n\r\n", true},
		{"heads that do not end", s.web, 300, "GET / HTTP/1.1\r\n" + strings.Repeat("a: b\r\n", 10_000), true},
		{"bodies that do not come", s.web, 300, post("/shop/quick/#", token, 1<<20, 0), true},
		{"bodies that do not end", s.web, 150, post("/shop/quick/#", token, 1<<20, 1<<20-1), true},
		{"anonymous senders", s.web, 300, post("/shop/hook/#", "", 1, 1), true},
		{"long ids at the admin address", s.Admin(), 200, post("/http/shop/stuck/#"+strings.Repeat("i", 60_000), token, 1, 1), true},
		{"long ids", s.web, 300, post("/shop/stuck/#"+strings.Repeat("i", 60_000), token, 1, 1), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			crowd(t, c.address, c.n, c.text)
			if c.othersServed {
				s.serves(t)
			}
			s.goesOn(t)
		})
	}
	calls, _ := s.Metric("statefun_worker_in_flight_calls")
	if calls > 256 || s.Count("allows fewer calls") != 1 {
		t.Errorf("%.0f calls have a connection each, or the log does not warn of their limit", calls)
	}
	must(t, s.Stop())
}

// The clients hold nothing, because they leave after the commit. Their messages stay.
func TestMessagesOfClientsLeaveTheTopicsTheirShare(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	t.Setenv("STATEFUN_E2E_RACE", "")
	s := start(t)
	for i, status := 0, http.StatusAccepted; status == http.StatusAccepted; i++ {
		r, err := http.NewRequestWithContext(wait.Context(t), "POST", fmt.Sprint("http://", s.web, "/shop/hook/", i), strings.NewReader(strings.Repeat("1", 500_000)))
		must(t, err)
		r.Header = http.Header{"Content-Type": {"application/json"}, "Prefer": {"respond-async"}}
		answer, err := http.DefaultClient.Do(r)
		must(t, err)
		answer.Body.Close()
		status = answer.StatusCode
		if status != http.StatusAccepted && (status != http.StatusServiceUnavailable || i < 32) || i > 1000 {
			t.Fatalf("message %d gets status %d", i, status)
		}
	}
	s.goesOn(t)
	if used, _ := s.Metric("statefun_worker_read_budget_used"); used > 48<<20 {
		t.Errorf("messages of clients have %.0f bytes of a read budget of 64 MiB", used)
	}
	s.serves(t)
}

package monitoring

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// module has a function that works, one that fails, one that is slow, one whose failures become dead letters, and one that is down.
const module = `kind: statefun-kafka.v1/application
spec:
  id: shop
  partitions: 2
  standbyReplicas: 1
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: shop/*
  urlPathTemplate: %[1]s
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: shop/drops
  urlPathTemplate: %[1]s
  maxAttempts: 1
  onFailure: dead-letter
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: shop/down
  urlPathTemplate: http://127.0.0.1:1/
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/orders
  address: 127.0.0.1:9092
  consumerGroupId: shop
  startupPosition: {type: earliest}
  topics:
    - {topic: cart, valueType: shop/text, targets: [shop/cart]}
    - {topic: fails, valueType: shop/text, targets: [shop/fails]}
    - {topic: slow, valueType: shop/text, targets: [shop/slow]}
    - {topic: drops, valueType: shop/text, targets: [shop/drops]}
    - {topic: down, valueType: shop/text, targets: [shop/down]}
---
kind: io.statefun.kafka.v1/egress
spec:
  id: shop/mails
  address: 127.0.0.1:9092
`

func serve(t *testing.T) string {
	t.Helper()
	of := func(name string, f func(*statefun.Context) error) statefun.Function {
		return statefun.Function{Type: statefun.TypeName("shop/" + name), Invoke: func(ctx *statefun.Context, _ statefun.Message) error { return f(ctx) }}
	}
	broken := func(*statefun.Context) error { return errors.New("the price list is missing") }
	handler, err := statefun.NewHandler(
		of("cart", func(ctx *statefun.Context) error {
			ctx.Egress("shop/mails", statefun.KafkaRecord{Topic: "mails", Key: ctx.Self().ID, Value: []byte("thanks")})
			return nil
		}),
		of("fails", broken), of("drops", broken),
		of("slow", func(ctx *statefun.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}),
	)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(handler)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}

// start runs a worker and returns its line of the log with its addresses.
func start(t *testing.T, folder, name string, arguments ...string) (p *process.Process, admin string) {
	t.Helper()
	cmd := exec.Command(filepath.Join(folder, "statefun-kafka"), append(arguments, "--module", filepath.Join(folder, "module.yaml"),
		"--log-format", "json", "--admin-addr", "127.0.0.1:0", "--worker-id", name, "--state-dir", filepath.Join(folder, name))...)
	cmd.Env = append(os.Environ(), "GOMEMLIMIT=900MiB")
	p = process.Run(t, folder, name, cmd)
	admin, err := p.AwaitAttribute(t.Context(), "admin")
	if err != nil {
		t.Fatal(err)
	}
	return p, admin
}

func TestTheRulesFireWhenTheyShould(t *testing.T) {
	for _, arguments := range [][]string{{"check", "config", deploy + "prometheus/prometheus.yaml"}, {"test", "rules", "alerts.yaml"}} {
		if out, err := debian.Command("prometheus", "promtool", arguments...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", arguments, err, out)
		}
	}
}

// That the sections exist is checked in test/docs.
func TestEachAlertHasARunbook(t *testing.T) {
	manual := read(t, "../../docs/operate/monitor.md")
	names := regexp.MustCompile(`(?m)- alert: (\w+)$`).FindAllStringSubmatch(read(t, deploy+"prometheus/alerts.yaml"), -1)
	links := regexp.MustCompile(`(?m)runbook_url: docs/(\S+)$`).FindAllStringSubmatch(read(t, deploy+"prometheus/alerts.yaml"), -1)
	if len(names) == 0 || len(names) != len(links) {
		t.Fatalf("%d alerts have %d runbooks", len(names), len(links))
	}
	for i, name := range names {
		row := regexp.MustCompile("(?m)^\\| `" + name[1] + "` \\| .*\\]\\((.+)\\) \\|$").FindStringSubmatch(manual)
		if row == nil || filepath.ToSlash(filepath.Join("operate", row[1])) != links[i][1] {
			t.Errorf("the table of alerts in docs/operate/monitor.md has no row for %s, or its link is not the alert's runbook", name[1])
		}
	}
}

func TestDashboardsAndAlertsOfLiveWorkers(t *testing.T) {
	folder := t.TempDir()
	if err := process.Build(t.Context(), filepath.Join(folder, "statefun-kafka")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(folder, "module.yaml"), fmt.Appendf(nil, module, serve(t)), 0o600); err != nil {
		t.Fatal(err)
	}
	first, a := start(t, folder, "w1", "dev", "--broker-addr", "127.0.0.1:0")
	broker := process.Attribute(first.Await(t.Context(), `"broker":`), "broker")
	second, b := start(t, folder, "w2", "run", "--brokers", broker)
	p := startPrometheus(t, a, b)

	producer, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	go func() { // orders come all the time, so that rates have something to count
		for i := 0; process.Pause(ctx, 20*time.Millisecond); i++ {
			producer.Produce(ctx, &kgo.Record{Topic: "cart", Key: fmt.Append(nil, "k", i%50), Value: []byte("order")}, nil)
		}
	}()
	wait.Until(t, "both workers to run a partition and follow one", func() bool {
		running, err := p.query(`count(statefun_worker_partitions{stage="running"} == 1) and count(statefun_standby_lag_rows) == 2`)
		return err == nil && len(running) == 1 && running[0].Value[1] == "2"
	})
	wait.Until(t, "all rules to be evaluated without an alert", func() bool { return p.inactive() >= 11 && len(p.alerts()) == 0 })

	for topic, keys := range map[string]int{"fails": 4, "slow": 4, "drops": 4, "down": 1} { // too few for a circuit
		for i := range keys {
			if err := producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: fmt.Append(nil, "k", i), Value: []byte("order")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	p.awaitAlert("StatefunDeadLetters", "firing")
	p.awaitAlert("StatefunEndpointDown", "pending")
	all := dashboards(t)
	p.checkPanels(all)
	for _, d := range all {
		p.checkVariables(d)
	}
	checkMetrics(t, a)
	end()
	first.Kill()
	second.Kill()
	p.awaitAlert("StatefunPartitionsDown", "pending")
}

// checkMetrics lets promtool look at what a worker writes. Its only complaint is about names that other programs use already.
func checkMetrics(t *testing.T, admin string) {
	t.Helper()
	response, err := http.Get("http://" + admin + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	cmd := debian.Command("prometheus", "promtool", "check", "metrics")
	cmd.Stdin = strings.NewReader(string(text))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool check metrics: %v\n%s", err, out)
	}
}

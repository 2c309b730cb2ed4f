package monitoring

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// deploy is the folder with what is checked.
const deploy = "../../deploy/"

// prometheus is a server that runs with the configuration of docker-compose.yml, but for the addresses and the intervals.
type prometheus struct {
	t    *testing.T
	base string
}

func startPrometheus(t *testing.T, workers ...string) *prometheus {
	t.Helper()
	folder := t.TempDir()
	configuration := read(t, deploy+"prometheus/prometheus.yaml")
	for i, worker := range workers {
		configuration = replace(t, configuration, fmt.Sprintf("worker-%d:9090", i+1), worker)
	}
	configuration = replace(t, configuration, "interval: 5s", "interval: 1s")
	for name, text := range map[string]string{"prometheus.yaml": configuration, "alerts.yaml": read(t, deploy+"prometheus/alerts.yaml")} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	port, err := realkafka.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	address := fmt.Sprintf("127.0.0.1:%d", port)
	p := process.Run(t, folder, "prometheus", debian.Command("prometheus", "prometheus",
		"--config.file="+filepath.Join(folder, "prometheus.yaml"), "--storage.tsdb.path="+filepath.Join(folder, "data"), "--web.listen-address="+address))
	if p.Await(t.Context(), "Server is ready to receive web requests") == "" {
		t.Fatal("Prometheus did not start")
	}
	return &prometheus{t, "http://" + address}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func replace(t *testing.T, text, old, with string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("the configuration lacks %q", old)
	}
	return strings.ReplaceAll(text, old, with)
}

// get asks the HTTP API of Prometheus.
func (p *prometheus) get(path string, parameters url.Values, data any) error {
	response, err := http.Get(p.base + "/api/v1/" + path + "?" + parameters.Encode())
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	var answer struct {
		Error string
		Data  json.RawMessage
	}
	if err := json.Unmarshal(body, &answer); err != nil {
		return err
	}
	if answer.Error != "" {
		return fmt.Errorf("%s", answer.Error)
	}
	return json.Unmarshal(answer.Data, data)
}

// series is one result of a query.
type series struct {
	Metric map[string]string
	Value  [2]any // time and value
}

func (p *prometheus) query(expr string) (all []series, err error) {
	var data struct{ Result []series }
	err = p.get("query", url.Values{"query": {expr}}, &data)
	return data.Result, err
}

// alert is one that fires, or will if it lasts.
type alert struct {
	Labels, Annotations map[string]string
	State               string
}

func (p *prometheus) alerts() []alert {
	p.t.Helper()
	var data struct{ Alerts []alert }
	if err := p.get("alerts", nil, &data); err != nil {
		p.t.Fatal(err)
	}
	return data.Alerts
}

// inactive counts the rules that were evaluated and found nothing.
func (p *prometheus) inactive() (n int) {
	p.t.Helper()
	var data struct {
		Groups []struct {
			Rules []struct{ Health, State string }
		}
	}
	if err := p.get("rules", nil, &data); err != nil {
		p.t.Fatal(err)
	}
	for _, group := range data.Groups {
		for _, rule := range group.Rules {
			if rule.Health == "ok" && rule.State == "inactive" {
				n++
			}
		}
	}
	return n
}

// awaitAlert waits until an alert fires, or is about to.
func (p *prometheus) awaitAlert(name, state string) {
	p.t.Helper()
	wait.Until(p.t, "the alert "+name+" to be "+state, func() bool {
		for _, a := range p.alerts() {
			for _, text := range a.Annotations {
				if strings.Contains(text, "<error") || strings.Contains(text, "<no value") {
					p.t.Fatalf("%s: %s", a.Labels["alertname"], text)
				}
			}
			if a.Labels["alertname"] == name && (a.State == state || a.State == "firing") { // a slow test may miss that it is pending
				return true
			}
		}
		return false
	})
}

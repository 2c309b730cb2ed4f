package binary

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
)

// A deployment has the ticker with worker.Main and with sf.Main, a separate worker, and their broker.
type deployment struct {
	whole, light, separate program
	broker, stateDir       string
}

// The steps share the programs, which are slow to link.
func TestOneApplicationInBothForms(t *testing.T) {
	t.Parallel()
	source := read(t, "testdata/ticker/main.go")
	light := strings.NewReplacer("worker.Main", "sf.Main", `"github.com/statefun-kafka/statefun-kafka/sf/worker"`, "").Replace(source)
	d := &deployment{whole: build(t, source), light: build(t, light), stateDir: t.TempDir()}
	d.separate = program{path: filepath.Join(t.TempDir(), "statefun-kafka"), folder: t.TempDir()}
	must(t, process.Build(t.Context(), d.separate.path))
	d.broker = attribute(t, d.whole.start(t, "broker", "--addr", freePort, "--topic", "starts:1", "--topic", "ticks:1"), "broker")

	t.Run("a program with sf.Main is small", d.isSmall)
	t.Run("state and timers outlive each change of the form", d.changesItsForm)
	t.Run("SIGTERM drains before the dependencies are closed", d.drains)
	t.Run("dev closes the dependencies", d.develops)
	t.Run("commands need no module file", d.needsNoFile)
	t.Run("doctor and topics know the output topics", d.knowsItsOutputTopics)
}

func (d *deployment) isSmall(t *testing.T) {
	info, err := os.Stat(d.light.path)
	must(t, err)
	t.Logf("%d bytes", info.Size())
	if info.Size() > 20_000_000 {
		t.Error("the program has more than 20 MB")
	}
}

func (d *deployment) worker(t *testing.T, p program, flags ...string) *process.Process {
	return p.start(t, append([]string{"run", "--brokers", d.broker, "--state-dir", d.stateDir, "--admin-addr", freePort, "--drain", "1m"}, flags...)...)
}

// serve starts a server of one program, and a separate worker with the module of the other one.
func (d *deployment) serve(t *testing.T) (server, worker *process.Process, moduleFile string) {
	server = d.light.start(t, "serve", "--port", "0", "--drain", "1min")
	moduleFile = write(t, filepath.Join(t.TempDir(), "module.yaml"), d.whole.says(t, 0, `backlogOrder: "arrival"`, "module", "--url", urlOf(t, server)))
	return server, d.worker(t, d.separate, "--module", moduleFile), moduleFile
}

func (d *deployment) changesItsForm(t *testing.T) {
	ticks := reader.Start(t, reader.Options{Brokers: d.broker, Topics: []string{"ticks"}})
	awaitForms := func(want ...string) {
		t.Helper()
		ticks.Until(t, fmt.Sprint("ticks of ", want), func(records []*kgo.Record) bool {
			var forms []string
			for i, r := range records {
				count, form, _ := strings.Cut(string(r.Value), " ")
				if count != fmt.Sprint(i+1) {
					t.Fatalf("tick %d says %s", i+1, r.Value)
				}
				forms = append(forms, form)
			}
			return slices.Equal(slices.Compact(forms), want)
		})
	}
	first := d.worker(t, d.whole)
	d.whole.says(t, 0, "", "send", "--brokers", d.broker, "ada=start")
	awaitForms("run")
	first.Kill()

	server, separate, moduleFile := d.serve(t)
	awaitForms("run", "serve")
	d.separate.says(t, 0, "the module has what the server that answered declares", "doctor", "--module", moduleFile, "--brokers", d.broker)
	stale := write(t, filepath.Join(t.TempDir(), "stale.yaml"), strings.ReplaceAll(read(t, moduleFile), `"starts"`, `"ticks"`))
	d.separate.says(t, 1, "module and code differ", "doctor", "--module", stale, "--brokers", d.broker)
	separate.Kill()
	server.Kill()

	last := d.worker(t, d.whole)
	awaitForms("run", "serve", "run")
	admin := attribute(t, last, "admin")
	d.whole.says(t, 0, "count", "state", "get", "test/ticker/ada", "--admin", admin)
	d.whole.says(t, 0, "", "reload", "--admin", admin)
	d.whole.says(t, 0, "test", "status", "--admin", admin)
	stop(t, last)
}

func (d *deployment) drains(t *testing.T) {
	drain := func(p *process.Process) {
		t.Helper()
		release := filepath.Join(t.TempDir(), "release")
		d.whole.says(t, 0, "", "send", "--brokers", d.broker, "bob="+release)
		await(t, p, "call waits")
		must(t, p.Signal(syscall.SIGTERM))
		if p.EndsWithin(500 * time.Millisecond) {
			t.Fatalf("%s has not waited for its call", p.Name)
		}
		write(t, release, "")
		awaitCleanEnd(t, p)
		if log := read(t, p.Log); !regexp.MustCompile(`(?s)resource opened.*call ends.*resource closed`).MatchString(log) {
			t.Errorf("%s has not closed its dependency after the call", p.Name)
		}
	}
	drain(d.worker(t, d.whole))
	server, _, _ := d.serve(t)
	drain(server)
}

func (d *deployment) develops(t *testing.T) {
	dev := d.whole.start(t, "dev", "--watch=false", "--broker-addr", freePort, "--admin-addr", freePort, "--registry-addr", freePort)
	dev.AwaitDev(t)
	stop(t, dev)
	if dev.Count("resource closed") != 1 {
		t.Error("dev has not closed its dependency once")
	}
}

func (d *deployment) knowsItsOutputTopics(t *testing.T) {
	broker := attribute(t, d.whole.start(t, "broker", "--addr", freePort, "--topic", "starts:1"), "broker")
	const advice = "--create --topic ticks"
	d.whole.says(t, 0, advice, "doctor", "--brokers", broker)
	printed := write(t, filepath.Join(t.TempDir(), "module.yaml"), d.light.says(t, 0, "outputTopics", "module"))
	d.separate.says(t, 0, "ticks", "topics", "--create", "--module", printed, "--brokers", broker)
	if report := d.whole.says(t, 0, "1 topic exists", "doctor", "--brokers", broker); strings.Contains(report, advice) {
		t.Errorf("topics --create has left the output topic missing:\n%s", report)
	}
}

func (d *deployment) needsNoFile(t *testing.T) {
	override := func(keys string) string {
		return write(t, filepath.Join(t.TempDir(), "override.yaml"), "kind: io.statefun.endpoints.v2/http\noverride: {functions: test/*, "+keys+"}\n")
	}
	printed := write(t, filepath.Join(t.TempDir(), "module.yaml"), d.light.says(t, 0, "wiring", "module"))
	d.whole.says(t, 0, "valid: application test", "validate")
	d.whole.says(t, 0, "no differences", "validate", "--against", printed)
	d.whole.says(t, 0, "maxAttempts: 7", "validate", "--print", "--module", override("maxAttempts: 7"))
	d.whole.says(t, 0, "", "doctor", "--brokers", d.broker)
	d.whole.says(t, 0, "starts", "topics", "--brokers", d.broker)
	d.whole.says(t, 0, "", "backup", "--brokers", d.broker, filepath.Join(t.TempDir(), "backup"))
	d.whole.says(t, 0, "1 run", "tail", "--brokers", d.broker, "--topic", "ticks", "--from-start", "--max", "1")
	d.whole.says(t, 2, "for a canary, start both versions with serve", "run", "--brokers", d.broker,
		"--module", override(`canary: {urlPathTemplate: "http://127.0.0.1:1/", share: 5%}`))
	d.whole.says(t, 0, "app send ", "--help")
	d.whole.says(t, 0, "--token-file", "serve", "--help")
	d.whole.says(t, 2, "takes only flags", "serve", "--port", "0", "main.go")
	d.light.says(t, 2, "call worker.Main", "dev")
	d.light.says(t, 1, "or --open if only workers", "serve", "--port", "0", "--host", "0.0.0.0")
	d.light.says(t, 1, "has no token", "serve", "--port", "0", "--token-file", write(t, filepath.Join(t.TempDir(), "tokens"), "\n"))
}

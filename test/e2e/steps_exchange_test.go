package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	currentPackage = "../../python/src"
	// proxyPatience is how long the proxies wait for the next byte of an answer.
	proxyPatience = 10 * time.Second
)

func behindNginx(t *testing.T, server string) string {
	return debian.RunProxy(t, debian.Nginx{Servers: []string{server}, Location: fmt.Sprintf("proxy_read_timeout %s;", proxyPatience)}).URL
}

func behindHAProxy(t *testing.T, server string) string {
	return debian.RunProxy(t, debian.HAProxy{Servers: []string{server}, Settings: []string{fmt.Sprint("timeout server ", proxyPatience)}}).URL
}

func withoutProxy(_ *testing.T, server string) string { return "http://" + server + "/" }

func TestStepsBehindAProxyOutlastItsTimeoutAreCancelledAndCountCrashes(t *testing.T) {
	t.Parallel()
	c := needBroker(t, embedded)
	inGo := buildWithSDK(t, "../..", "jobs")
	for name, route := range map[string]func(*testing.T, string) string{"nginx": behindNginx, "haproxy": behindHAProxy} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newJobs(t, c)
			j.serve(currentPackage, 2, route)
			j.outlastCancelAndCrash()
		})
		t.Run(name+" and Go", func(t *testing.T) {
			t.Parallel()
			j := newJobs(t, c)
			j.serveInGo(inGo, route)
			j.outlastCancelAndCrash()
		})
	}
}

func (j *jobs) outlastCancelAndCrash() {
	t := j.t
	w := j.startReady("--drain", "0s")
	j.begin("export", "long")
	time.Sleep(proxyPatience + 2*time.Second)
	j.allow()
	j.expect("export", "done", 1)
	if lost := w.metric("statefun_step_attempts_total", `outcome="lost"`); lost != 0 {
		t.Errorf("the proxy has cut %v attempts", lost)
	}

	j.begin("model", "train")
	w.stop()
	wait.Until(t, "the attempt to end with its worker", func() bool { return j.count("model", "end") == 1 })
	j.startReady()
	j.expect("model", "done", 2)

	j.begin("once", "crash")
	j.expect("once", "done", 2)

	j.begin("a", "crash")
	j.begin("b", "crash")
	j.expect("a", "failed", 2)
	j.expect("b", "failed", 2)
}

// In Python, the module is always the one that the current package generates.
func TestStepsWithTheWorkerOrTheServerOfARelease(t *testing.T) {
	t.Parallel()
	c := needBroker(t, embedded)
	for _, previous := range []string{"worker", "server"} {
		for _, language := range []string{"python", "go"} {
			t.Run(previous+"/"+language, func(t *testing.T) {
				t.Parallel()
				j, tree := newJobs(t, c), "../.."
				if previous == "worker" {
					j.program = previousProgram(t)
				} else {
					tree = process.Unpack(t, tree, process.Previous)
				}
				if language == "go" {
					j.serveInGo(buildWithSDK(t, tree, "jobs"), behindNginx)
				} else {
					j.serve(filepath.Join(tree, "python", "src"), 2, behindNginx)
				}
				j.outlastCancelAndCrash()
			})
		}
	}
}

func TestServeReplacesAStuckProcessAndCutsNoOtherStep(t *testing.T) {
	t.Parallel()
	c := needBroker(t, embedded)
	for processes := 1; processes <= 2; processes++ {
		t.Run(fmt.Sprint(processes), func(t *testing.T) {
			t.Parallel()
			j := newJobs(t, c)
			server := j.serve(currentPackage, processes, withoutProxy)
			j.startReady()
			j.begin("export", "long")
			for i := range processes {
				j.begin(fmt.Sprint("hang", i), "hang")
			}
			wait.Until(t, "each thread to be stuck", func() bool { return server.Count("1 of 1 places are stuck") >= processes })
			time.Sleep(5 * time.Second) // A replacement that does not wait has cut the long step by now.
			j.allow()
			j.expect("export", "done", 1)
			for i := range processes {
				j.expect(fmt.Sprint("hang", i), "done", 20)
			}
		})
	}
}

// jobs is the application of testdata/jobs.py, or of testdata/jobs.
type jobs struct {
	*app
	events  string // the folder
	results *reader.Reader
}

func newJobs(t *testing.T, c *cluster) *jobs {
	j := &jobs{app: newApp(t, c), events: t.TempDir()}
	c.createTopic(t, j.topic("jobs"), 1)
	c.createTopic(t, j.topic("results"), 1)
	j.results = c.read(t, j.topic("results"))
	return j
}

// serve starts the functions on the package in the folder sources, and generates the module.
func (j *jobs) serve(sources string, processes int, route func(*testing.T, string) string) *child {
	address := realkafka.FreeAddress(j.t)
	_, port, _ := net.SplitHostPort(address)
	server := startCommand(j.t, "functions", j.python(sources, "serve", "--port", port, "--processes", fmt.Sprint(processes), "--drain", "1s"))
	server.awaitLine(j.t, "at http://")
	j.generate(j.python(currentPackage, "module", "--brokers", j.cluster.addr(), "--url", route(j.t, address)))
	return server
}

func (j *jobs) generate(module *exec.Cmd) {
	j.setModule(j.output(module), "---\nkind: statefun-kafka.v1/application\nspec: {partitions: 1}\n")
	j.setSession(wait.Patience)
}

// serveInGo is serve for the program of testdata/jobs. That server has no processes to replace a crashed
// one, so the test restarts it, as Kubernetes would.
func (j *jobs) serveInGo(program string, route func(*testing.T, string) string) {
	j.env = append(j.env, "TOPIC_PREFIX="+j.topic("")) // The module has it as a placeholder.
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Env = append(os.Environ(), "TOPIC_PREFIX="+j.topic(""), "STEPS_FOLDER="+j.events)
		return cmd
	}
	address, log := realkafka.FreeAddress(j.t), process.LogFile(shared.folder, "functions")
	_, port, _ := net.SplitHostPort(address)
	var supervisor sync.WaitGroup
	j.t.Cleanup(supervisor.Wait)
	supervisor.Go(func() {
		for ctx := j.t.Context(); ctx.Err() == nil; {
			server, err := process.Start("functions", log, command("serve", "--port", port))
			if err != nil {
				j.t.Error(err)
				return
			}
			select {
			case <-server.Done():
			case <-ctx.Done():
				server.Kill()
			}
		}
	})
	j.generate(command("module", "--brokers", j.cluster.addr(), "--url", route(j.t, address)))
}

func (j *jobs) python(sources, command string, flags ...string) *exec.Cmd {
	interpreter, err := sdks.PythonTools(j.t.Context())
	if err != nil {
		j.t.Fatal(err)
	}
	cmd := exec.Command(interpreter, append([]string{"-m", "statefun_kafka", command, "testdata/jobs.py"}, flags...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+sources, "TOPIC_PREFIX="+j.topic(""), "STEPS_FOLDER="+j.events)
	return cmd
}

func (j *jobs) output(cmd *exec.Cmd) string {
	cmd.Stderr = j.t.Output()
	out, err := cmd.Output()
	if err != nil {
		j.t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}

// begin returns when the step of a new run has begun, or when the crashes of another run have ended it.
func (j *jobs) begin(run, step string) {
	j.cluster.send(j.t, &kgo.Record{Topic: j.topic("jobs"), Key: []byte(run), Value: []byte(step)})
	wait.Until(j.t, "the step of "+run, func() bool { return j.count(run, "begin") > 0 || j.result(run) != "" })
}

// allow lets the long step end.
func (j *jobs) allow() {
	if err := os.WriteFile(filepath.Join(j.events, "allowed"), nil, 0o644); err != nil {
		j.t.Fatal(err)
	}
}

func (j *jobs) count(run, event string) int {
	text, _ := os.ReadFile(filepath.Join(j.events, run))
	return strings.Count(string(text), event)
}

func (j *jobs) result(run string) (result string) {
	for _, r := range j.results.Of(j.topic("results"), run) {
		result += string(r.Value)
	}
	return result
}

func (j *jobs) expect(run, result string, mostStarts int) {
	j.t.Helper()
	wait.WithProgress(j.t, "the end of "+run, func() (int, bool) {
		starts := j.count(run, "begin")
		return starts, j.result(run) != "" || starts > mostStarts
	})
	if got, starts := j.result(run), j.count(run, "begin"); got != result || starts > mostStarts {
		j.t.Fatalf("the run %s has the result %q after %d starts, want %q after %d at most", run, got, starts, result, mostStarts)
	}
}

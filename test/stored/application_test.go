package stored

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	applicationID = "stored"
	brokerHost    = "broker.invalid:9092"
)

// programs are those of one version: a release while it is recorded, and else today's.
type programs struct {
	worker, functions string
	pythonPath        string
}

// application runs on the folder of an archive, which it changes.
type application struct {
	t *testing.T
	programs
	release    release // whose data the folder has
	recording  bool
	folder     string
	id         string
	partitions int32
	notes      notes

	broker    *broker.Broker
	exports   *reader.Reader // of a topic on another cluster, which a recording lacks
	kafka     *kgo.Client
	admin     *kadm.Client
	refused   sync.Map // of the ids of topics that take no records
	bank      *bank
	addresses map[string]string // by the hosts that stand for them in the module
	worker    *process.Worker
	output    *output
}

// must fails the test for an error.
func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (a *application) path(name string) string { return filepath.Join(a.folder, name) }

// startBroker opens a broker's folder of the archive. Records never grow too old for it.
func (a *application) startBroker(folder string) {
	b, err := broker.Start(broker.Config{DataDir: a.path(folder), Retention: century})
	must(a.t, err)
	a.t.Cleanup(b.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	must(a.t, err)
	a.t.Cleanup(client.Close)
	a.broker, a.kafka, a.admin = b, client, kadm.NewClient(client)
	if a.addresses == nil {
		a.addresses = map[string]string{}
	}
	a.addresses[brokerHost] = b.Addr()
}

// start runs the application on the broker that is open.
func (a *application) start(stateFolder string) {
	a.startServers()
	a.readOutput()
	a.worker = a.startWorker("worker", stateFolder)
}

// startServers starts the functions and all that they talk to.
func (a *application) startServers() {
	var topics []broker.Topic
	if !a.recording {
		topics = []broker.Topic{{Name: "exports", Partitions: 1}}
	}
	abroad, err := broker.Start(broker.Config{Topics: topics})
	must(a.t, err)
	a.t.Cleanup(abroad.Close)
	if !a.recording {
		a.exports = reader.Start(a.t, reader.Options{Brokers: abroad.Addr(), Topics: []string{"exports"}})
	}
	a.bank = &bank{closed: a.recording, keys: map[string]string{}}
	service := httptest.NewServer(a.bank)
	a.t.Cleanup(service.Close)
	a.addresses["abroad.invalid:9092"], a.addresses["bank.invalid"] = abroad.Addr(), service.Listener.Addr().String()

	a.serve("plain.invalid", func(string) *exec.Cmd { return exec.Command(a.functions) })
	if a.release >= withPython {
		a.serve("python.invalid", func(port string) *exec.Cmd { return a.python("serve", "--port", port) })
	}
	if a.release >= withSF {
		a.serve("sf.invalid", func(port string) *exec.Cmd { return exec.Command(a.functions, "serve", "--port", port) })
	}
}

func (a *application) serve(host string, command func(port string) *exec.Cmd) {
	address := realkafka.FreeAddress(a.t)
	_, port, _ := net.SplitHostPort(address)
	cmd := command(port)
	cmd.Env = append(cmd.Environ(), "ADDRESS="+address, "BANK=http://"+a.addresses["bank.invalid"], "FILES="+a.path("files"))
	if a.recording {
		cmd.Env = append(cmd.Env, "RECORDING=1")
	}
	server := process.Run(a.t, a.t.TempDir(), host, cmd)
	wait.Until(a.t, host+" to listen", func() bool {
		if server.Ended() {
			a.t.Fatalf("%s has ended", host)
		}
		connection, err := net.Dial("tcp", address)
		return err == nil && connection.Close() == nil
	})
	a.addresses[host] = address
}

// python is a command of the Python package for testdata/program.py.
func (a *application) python(command string, flags ...string) *exec.Cmd {
	interpreter, err := sdks.PythonTools(a.t.Context())
	must(a.t, err)
	cmd := exec.Command(interpreter, append([]string{"-B", "-m", "statefun_kafka", command, "testdata/program.py"}, flags...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+a.pythonPath, fmt.Sprint("RELEASE=", int(a.release)))
	return cmd
}

// command is one of the worker's program, for the application's module and broker.
func (a *application) command(args ...string) *exec.Cmd {
	return exec.Command(a.programs.worker, append(args, "--module", a.module(), "--brokers", a.addresses[brokerHost], "--application-id", a.id)...)
}

// run returns what a command has printed. The command has to succeed.
func (a *application) run(cmd *exec.Cmd) string {
	a.t.Helper()
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		a.t.Fatalf("%s: %v\n%s%s", cmd, err, out, &problems)
	}
	return string(out)
}

// operate runs an admin command on the worker.
func (a *application) operate(args ...string) string {
	a.t.Helper()
	return a.run(a.adminCommand(args))
}

func (a *application) adminCommand(args []string) *exec.Cmd {
	return exec.Command(a.programs.worker, append(args, "--admin", "http://"+a.worker.Admin())...)
}

func (a *application) startWorker(name, folder string) *process.Worker {
	a.t.Helper()
	cmd := a.command("run", "--state-dir", folder, "--admin-addr", "127.0.0.1:0", "--worker-id", name)
	cmd.Env = append(os.Environ(), "STATEFUN_DRAIN=0s") // A step of a recording never ends.
	w := process.RunWorker(a.t, a.t.TempDir(), name, cmd)
	must(a.t, w.AwaitReady(a.t.Context()))
	return w
}

// send writes a record for each value.
func (a *application) send(topic, key string, values ...string) {
	a.t.Helper()
	for _, value := range values {
		r := &kgo.Record{Topic: topic, Value: []byte(value)}
		if key != "" {
			r.Key = []byte(key)
		}
		must(a.t, a.kafka.ProduceSync(wait.Context(a.t), r).FirstErr())
	}
}

// ask sends a request to the worker's admin address, which also serves web clients below /http.
func (a *application) ask(method, path, body string, header http.Header) (status int, answer string) {
	a.t.Helper()
	r, err := http.NewRequestWithContext(wait.Context(a.t), method, "http://"+a.worker.Admin()+path, strings.NewReader(body))
	must(a.t, err)
	maps.Copy(r.Header, header)
	response, err := http.DefaultClient.Do(process.Authorize(r))
	must(a.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(a.t, err)
	return response.StatusCode, string(text)
}

// awaitShown waits until a path of the admin API shows all the parts.
func (a *application) awaitShown(path string, parts ...string) {
	a.t.Helper()
	shown := ""
	if !wait.Eventually(a.t.Context(), func() bool {
		_, shown = a.worker.Get("/api/v1/" + path)
		return process.HoldsAll(shown, parts)
	}) {
		a.t.Fatalf("%s shows %s, want %q", path, shown, parts)
	}
}

// awaitPrinted waits until an admin command prints all the parts.
func (a *application) awaitPrinted(args []string, parts ...string) {
	a.t.Helper()
	var out []byte
	if !wait.Eventually(a.t.Context(), func() bool {
		out, _ = a.adminCommand(args).CombinedOutput()
		return process.HoldsAll(string(out), parts)
	}) {
		a.t.Fatalf("%q prints %s, want %q", args, out, parts)
	}
}

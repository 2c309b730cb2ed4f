package redpanda

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

var names = []string{"Ada", "Grace", "Edsger", "Barbara", "Tony", "Leslie", "Frances", "Niklaus"}

// demo is what docker compose up starts.
type demo struct {
	t               *testing.T
	folder, program string
	environment     []string
	names           io.Writer
	greetings       *process.Process
	rounds          int // of names that were sent

	// victim is killed when the broker has next accepted offsets in a transaction, which is then open for certain.
	victim atomic.Pointer[process.Worker]
}

func startDemo(t *testing.T) *demo {
	d := &demo{t: t, folder: t.TempDir()}
	d.program = filepath.Join(d.folder, "statefun-kafka")
	if err := process.Build(t.Context(), d.program); err != nil {
		t.Fatal(err)
	}
	redpanda := proxy.ListenRedpanda(t, startBroker(t), func(f *proxy.Filter) {
		f.Change[kmsg.TxnOffsetCommit] = func(kmsg.Response) {
			if w := d.victim.Swap(nil); w != nil {
				w.Kill()
			}
		}
	})
	d.environment = append(os.Environ(), "XDG_CACHE_HOME="+t.TempDir(), "KAFKA_BROKERS="+redpanda.Addr(), "GREETER_URL=http://"+d.startGreeter()+"/statefun")

	send := d.command("", "send", "--module=/module.yaml")
	var err error
	if d.names, err = send.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	process.Run(t, d.folder, "names", send)
	// The demo's reader begins at the end. This one has to see all greetings.
	d.greetings = process.Run(t, d.folder, "greetings", d.command("", append(services(t)["greetings"].Command, "--from-start")...))
	return d
}

// startBroker starts a broker on which no transaction times out during the test, so that only fencing can end one.
func startBroker(t *testing.T) (address string) {
	// kfake's compaction is off, because it lets a record of an open transaction supersede a committed one.
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.MaxVersions(kversion.V3_9_0()), kfake.SeedTopics(6, "names", "greetings"),
		kfake.BrokerConfigs(map[string]string{"log.cleaner.backoff.ms": "86400000", "default.replication.factor": "1"}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	cluster.ControlKey(kmsg.InitProducerID.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		r.(*kmsg.InitProducerIDRequest).TransactionTimeoutMillis = 15 * 60 * 1000
		return nil, nil, false
	})
	return cluster.ListenAddrs()[0]
}

func (d *demo) startGreeter() (address string) {
	python, err := sdks.Python(d.t.Context())
	if err != nil {
		d.t.Fatal(err)
	}
	address = realkafka.FreeAddress(d.t)
	_, port, _ := net.SplitHostPort(address)
	process.Run(d.t, d.folder, "greeter", exec.Command(python, root+"examples/greeter-python/greeter.py", "--port", port))
	return address
}

// command runs the program as a container of a service would, but with this machine's paths and ports.
func (d *demo) command(volume string, arguments ...string) *exec.Cmd {
	local := strings.NewReplacer("/module.yaml", root+"examples/greeter/module.yaml", "0.0.0.0:9090", "127.0.0.1:0")
	cmd := exec.Command(d.program)
	for _, argument := range arguments {
		cmd.Args = append(cmd.Args, local.Replace(argument))
	}
	cmd.Env = append(slices.Clone(d.environment), "STATEFUN_STATE_DIR="+filepath.Join(d.folder, volume, "state"))
	return cmd
}

func (d *demo) startWorker(name string) *process.Worker {
	d.t.Helper()
	w := process.RunWorker(d.t, d.folder, name, d.command(name, services(d.t)[name].Command...))
	if err := w.AwaitReady(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
	return w
}

// send sends each name once.
func (d *demo) send() {
	d.t.Helper()
	d.rounds++
	if _, err := fmt.Fprint(d.names, strings.Join(names, "=hello\n")+"=hello\n"); err != nil {
		d.t.Fatal(err)
	}
}

var greeting = regexp.MustCompile(`Hello (\w+), visit number (\d+)`)

// check waits for the greetings of all names that were sent. Those of each name must count up from 1.
func (d *demo) check() {
	d.t.Helper()
	want := d.rounds * len(names)
	wait.WithProgress(d.t, "the greetings", func() (int, bool) {
		n := d.greetings.Count("visit number")
		return n, n >= want
	})
	visits := map[string]int{}
	for _, found := range greeting.FindAllStringSubmatch(d.greetings.Tail(2*want), -1) {
		name := found[1]
		if visits[name]++; found[2] != strconv.Itoa(visits[name]) {
			d.t.Fatalf("greeting %d of %s is %q", visits[name], name, found[0])
		}
	}
	for _, name := range names {
		if visits[name] != d.rounds {
			d.t.Fatalf("%s came %d times and was greeted %d times", name, d.rounds, visits[name])
		}
	}
}

// inspect runs the commands with which people look at the demo.
func (d *demo) inspect(w *process.Worker) {
	d.t.Helper()
	wait.Until(d.t, "a status without problems", func() bool {
		said, err := d.command("", "status", "--check", "--admin="+w.Admin()).CombinedOutput()
		return err == nil && strings.Contains(string(said), "worker-2")
	})
	if said, err := d.command("", "doctor", "--module=/module.yaml").CombinedOutput(); err != nil || !strings.Contains(string(said), "this is Redpanda") {
		d.t.Errorf("doctor: %v\n%s", err, said)
	}
}

// killInTransaction kills the only worker while it has a transaction open.
func (d *demo) killInTransaction(w *process.Worker) {
	d.t.Helper()
	d.victim.Store(w)
	d.send()
	wait.Until(d.t, "the worker's death", w.Ended)
}

func TestTheDemoCountsWithoutAGapOverKills(t *testing.T) {
	d := startDemo(t)
	first, second := d.startWorker("worker-1"), d.startWorker("worker-2")
	d.send()
	d.check()
	d.inspect(first)

	d.send()
	first.Kill()
	d.send()
	d.check()

	// Nobody watches the last worker, so its successor has to find the open transaction.
	d.killInTransaction(second)
	first = d.startWorker("worker-1")
	d.send()
	d.check()
	if first.Find("fenced a worker that is gone", "worker-2") == "" {
		t.Error("the dead worker was not fenced")
	}
	if line := first.Find("never ends the transaction") + first.Find("a transaction that has ended"); line != "" {
		t.Errorf("an open transaction was taken for a forgotten one: %s", line)
	}

	d.killInTransaction(first)
	d.rescale()
	first = d.startWorker("worker-1")
	d.send()
	d.check()
	if err := first.Stop(); err != nil {
		t.Error(err)
	}
}

// rescale changes the number of partitions after worker-1 has died in a transaction.
func (d *demo) rescale() {
	d.t.Helper()
	arguments := []string{"rescale", "--module=/module.yaml", "--partitions=3"}
	var said []byte
	var err error
	wait.Until(d.t, "the end of the dead worker's session", func() bool {
		said, err = d.command("rescale", arguments...).CombinedOutput()
		return !strings.Contains(string(said), "its group has the members")
	})
	if err == nil || !strings.Contains(string(said), "transactions of greeter-worker-1-0 are open") {
		d.t.Fatalf("rescale does not name the open transaction (%v):\n%s", err, said)
	}
	if said, err = d.command("rescale", append(arguments, "--fence")...).CombinedOutput(); err != nil {
		d.t.Fatalf("rescale --fence: %v\n%s", err, said)
	}
}

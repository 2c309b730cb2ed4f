package records_test

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// topicsOf are the topics of a cluster, with the number of their records.
func topicsOf(t *testing.T, addr string) map[string]int64 {
	t.Helper()
	client, err := virtual.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	topics := map[string]int64{}
	ends.Each(func(o kadm.ListedOffset) { topics[o.Topic] += o.Offset })
	return topics
}

func TestBenchMeasuresTheFunctionsAndLeavesNothing(t *testing.T) {
	virtual.Test(t, testBenchMeasuresTheFunctionsAndLeavesNothing)
}

func testBenchMeasuresTheFunctionsAndLeavesNothing(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 2}, broker.Topic{Name: "greetings", Partitions: 1})
	path := clitest.WriteModule(t, clitest.GreeterAt(clitest.ServeGreeter(t).URL), addr)
	clitest.Run(t, clitest.ExitOK, []string{"send", "-m", path, "-b", addr, "ada=hello", "bob=hi"})
	before := topicsOf(t, addr)
	picture := filepath.Join(t.TempDir(), "latency.svg")
	for name, records := range map[string][]string{"given records": {"ada=hello", "--ids", "50"}, "copied records": {"--sample", "10"}} {
		args := append([]string{"bench", "-m", path, "-b", addr, "--records", "2000", "--rate", "100", "--for", "2s", "--plot", picture, "-o", "json"}, records...)
		out, _ := clitest.Run(t, clitest.ExitOK, args)
		var r benchmark.Report
		if err := json.Unmarshal([]byte(out), &r); err != nil {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
		if r.Throughput.Records != 2000 || len(r.Throughput.Functions) != 1 || r.Throughput.Functions[0].Inputs != 2000 || r.Throughput.RecordsPerSecond < 10 {
			t.Errorf("%s: the throughput is %+v", name, r.Throughput)
		}
		if len(r.Latency.Functions) != 1 {
			t.Fatalf("%s: the latency is %+v", name, r.Latency)
		}
		l := r.Latency.Functions[0]
		if l.Function != "greeter/person" || l.P50 <= 0 || l.P50 > l.P90 || l.P90 > l.P99 || l.InFunction <= 0 || l.InKafka <= 0 {
			t.Errorf("%s: the latency is %+v", name, l)
		}
	}
	if svg, err := os.ReadFile(picture); err != nil || !strings.Contains(string(svg), "greeter/person") {
		t.Errorf("the plot is %.300s, %v", svg, err)
	}
	if after := topicsOf(t, addr); len(after) != len(before) || after["names"] != before["names"] || after["greetings"] != before["greetings"] {
		t.Errorf("the cluster had %v and has %v", before, after)
	}
}

func TestBenchCleansUpAfterItself(t *testing.T) {
	virtual.Test(t, testBenchCleansUpAfterItself)
}

func testBenchCleansUpAfterItself(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1}, broker.Topic{Name: "greeter-bench-1a2b3c-input", Partitions: 1},
		broker.Topic{Name: "greeter-bench-results", Partitions: 1}, broker.Topic{Name: "greeter-bench-eu-changelog", Partitions: 1})
	server, called := clitest.ServeHanging(t)
	path := clitest.WriteModule(t, clitest.GreeterAt(server.URL), addr)
	c := clitest.Start(t, []string{"bench", "-m", path, "-b", addr, "--records", "10", "ada=hello"})
	wait.Receive(t, "a call of the function", called)
	c.Stop()
	if code := c.Wait(t); code == clitest.ExitOK {
		t.Errorf("an interrupted benchmark ended with 0:\n%s%s", c.Out, c.Err)
	}
	if left := topicsOf(t, addr); len(left) != 4 {
		t.Errorf("it left %v", left)
	}
	_, said := clitest.Run(t, clitest.ExitOK, []string{"bench", "-m", path, "-b", addr, "--clean"})
	clitest.Has(t, said, "removed greeter-bench-1a2b3c-input")
	if left := topicsOf(t, addr); len(left) != 3 {
		t.Errorf("--clean left %v", left)
	}
}

// The latency is measured for a moment when somebody ends the benchmark.
func TestAnInterruptedBenchPrintsWhatItHas(t *testing.T) {
	virtual.Test(t, testAnInterruptedBenchPrintsWhatItHas)
}

func testAnInterruptedBenchPrintsWhatItHas(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	function := clitest.ServeGreeter(t)
	var calls atomic.Int64
	measuring := make(chan struct{})
	counting := clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		function.Config.Handler.ServeHTTP(w, r)
		if calls.Add(1) == 600 { // 100 of the backlog, then 100 each second; the first 300 are left out
			close(measuring)
		}
	}))
	path := clitest.WriteModule(t, clitest.GreeterAt(counting.URL), addr)
	c := clitest.Start(t, []string{"bench", "-m", path, "-b", addr, "--records", "100", "--rate", "100", "--for", "10m", "-o", "json", "ada=hello"})
	select {
	case <-measuring:
	case <-time.After(time.Minute):
		t.Fatalf("the functions get no records:\n%s%s", c.Out, c.Err)
	}
	c.Stop()
	if code := c.Wait(t); code == clitest.ExitOK {
		t.Error("an interrupted benchmark ended with 0")
	}
	var r benchmark.Report
	if err := json.Unmarshal([]byte(c.Out.String()), &r); err != nil {
		t.Fatalf("%v\n%s", err, c.Out)
	}
	if r.Throughput.Records != 100 || len(r.Latency.Functions) != 1 || !strings.HasPrefix(r.Missing, "the latency was measured for ") {
		t.Errorf("%+v", r)
	}
	clitest.Has(t, c.Err.String(), "interrupted")
}

// Nothing is said of a topic from which nothing came.
func TestSilenceIsNoSampleOfATopic(t *testing.T) {
	virtual.Test(t, testSilenceIsNoSampleOfATopic)
}

func testSilenceIsNoSampleOfATopic(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "names", "ada=hello"})
	_, said := clitest.Run(t, clitest.ExitFailure, []string{"bench", "-m", clitest.WriteModule(t, clitest.Greeter, addr), "-b", addr, "--sample", "10"}, clitest.FetchesTake(time.Hour))
	clitest.Has(t, said, "no record of topic names has come for 10s")
}

func TestBenchSaysWhatItNeeds(t *testing.T) {
	virtual.Test(t, testBenchSaysWhatItNeeds)
}

func testBenchSaysWhatItNeeds(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1})
	path := clitest.WriteModule(t, clitest.Greeter, addr)
	_, said := clitest.Run(t, clitest.ExitUsage, []string{"bench", "-m", path, "-b", addr})
	clitest.Has(t, said, "no records", "--sample")
	_, said = clitest.Run(t, clitest.ExitFailure, []string{"bench", "-m", path, "-b", addr, "--sample", "5"})
	clitest.Has(t, said, "topic names has no records to copy")
	_, said = clitest.Run(t, clitest.ExitUsage, []string{"bench", "-b", addr, "-t", "names", "a=b"})
	clitest.Has(t, said, "no module: give --module FILE")
	_, said = clitest.Run(t, clitest.ExitUsage, []string{"bench", "-m", path, "-b", addr, "-t", "nope", "a=b"})
	clitest.Has(t, said, "no ingress of the module reads topic nope: choose one of names")
}

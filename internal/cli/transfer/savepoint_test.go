package transfer_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/savepoint"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// savepointModule is that of the application whose savepoint is in internal/transfer/savepoint/testdata.
const savepointModule = `
kind: statefun-kafka.v1/application
spec: {id: shop, partitions: %d}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: shop/*, urlPathTemplate: "http://localhost:1/"}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/orders
  address: BROKER
  consumerGroupId: shop
  startupPosition: {type: earliest}
  topics: [{topic: orders, valueType: shop/order, targets: [shop/cart]}]
`

// counting are functions that count as those of the savepoint did.
func counting(t *testing.T) func(context.Context, []byte) ([]byte, error) {
	t.Helper()
	count := statefun.ValueSpec{Name: "count", ValueType: statefun.Int32Type}
	b := statefun.StatefulFunctionsBuilder()
	for _, name := range []string{"shop/cart", "shop/audit"} {
		err := b.WithSpec(statefun.StatefulFunctionSpec{FunctionType: statefun.TypeNameFrom(name), States: []statefun.ValueSpec{count},
			Function: statefun.StatefulFunctionPointer(func(ctx statefun.Context, _ statefun.Message) error {
				var n int32
				ctx.Storage().Get(count, &n)
				ctx.Storage().Set(count, n+1)
				return nil
			})})
		if err != nil {
			t.Fatal(err)
		}
	}
	return b.AsHandler().Invoke
}

// unpacked is a folder with a savepoint. It moves the virtual clock behind the time of the savepoint.
func unpacked(t *testing.T, archive string) string {
	t.Helper()
	clitest.SkipTo2027()
	folder := t.TempDir()
	if out, err := exec.Command("tar", "xzf", "../../transfer/savepoint/testdata/"+archive, "-C", folder).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return folder
}

// createTopic creates a topic with four partitions.
func (f *flock) createTopic(name string) {
	f.t.Helper()
	if _, err := kadm.NewClient(f.client).CreateTopic(f.t.Context(), 4, 1, nil, name); err != nil {
		f.t.Fatal(err)
	}
}

// fillOrders writes the records that Flink has read, and some more. It returns how many messages are counted in the end: these records,
// and the delayed messages of the savepoint, which have been due since it was taken.
func (f *flock) fillOrders(folder string) (total int64) {
	f.t.Helper()
	s, err := savepoint.Open(folder)
	if err != nil {
		f.t.Fatal(err)
	}
	positions := map[int32]int64{}
	err = s.Visit(savepoint.Visitor{
		State: func(*savepoint.State) error { return nil }, Message: func(*savepoint.Message) error { return nil },
		Delayed: func(d *savepoint.Delayed) error {
			if total++; d.At.After(time.Now()) {
				return fmt.Errorf("a message is due at %s, which this test does not wait for", d.At)
			}
			return nil
		},
		Position: func(p savepoint.Position) error {
			positions[p.Partition] = max(positions[p.Partition], p.Offset)
			return nil
		},
	})
	if err != nil || len(positions) != 4 {
		f.t.Fatalf("%v, %v", positions, err)
	}
	client, err := virtual.NewClient(kgo.SeedBrokers(f.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		f.t.Fatal(err)
	}
	defer client.Close()
	for p, offset := range positions {
		records := max(offset+10, 1000) // some that Flink has not read
		total += records
		for range records {
			client.Produce(f.t.Context(), &kgo.Record{Topic: "orders", Partition: p, Key: []byte(fmt.Sprint("käufer-", p)), Value: []byte("x")}, nil)
		}
	}
	if err := client.Flush(f.t.Context()); err != nil {
		f.t.Fatal(err)
	}
	return total
}

// The import is cut short when all states are there, and messages and positions are not.
func TestNoWorkerStartsWithAPartOfASavepoint(t *testing.T) {
	virtual.Test(t, testNoWorkerStartsWithAPartOfASavepoint)
}

func testNoWorkerStartsWithAPartOfASavepoint(t *testing.T) {
	folder := unpacked(t, "statefun-3.3.tgz")
	f := newFlock(t)
	f.text, f.invoke = savepointModule, counting(t)
	f.createTopic("orders")
	total := f.fillOrders(folder)
	c := f.config(3)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := statefile.ImportSavepoint(ctx, statefile.Config{
		Module: f.inProcess(3), Reading: c.Reading, Producing: c.Producing, Progress: func(offline.Progress) { cancel() },
	}, folder, false, false)
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("the import ended with %v", err)
	}
	const incomplete = "topic shop-rescale-journal: the import of a savepoint is incomplete"
	if err := f.startError(3); err == nil || !strings.Contains(err.Error(), incomplete) ||
		!strings.Contains(err.Error(), "run the same statefun-kafka state import --savepoint again") {
		t.Fatalf("the worker ended with %v", err)
	}
	module := f.module(3)
	_, said := clitest.Run(t, clitest.ExitFailure, []string{"topics", "--module", module})
	clitest.Has(t, said, incomplete)
	_, said = clitest.Run(t, clitest.ExitFailure, []string{"state", "export", "--module", module, filepath.Join(t.TempDir(), "states.jsonl")})
	clitest.Has(t, said, "the import of a savepoint into application shop is incomplete")
	for _, way := range [][]string{{"--abort"}, {"--partitions", "3"}, {"--partitions", "5"}} {
		_, said = clitest.Run(t, clitest.ExitFailure, append([]string{"rescale", "--module", module}, way...))
		clitest.Has(t, said, "the import of savepoint "+filepath.Base(folder)+" is incomplete")
	}
	_, said = clitest.Run(t, clitest.ExitFailure, []string{"state", "import", "--module", module, "--savepoint", unpacked(t, "statefun-3.3.tgz")})
	clitest.Has(t, said, "the import of savepoint "+filepath.Base(folder)+" into application shop is incomplete")
	clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", module, "--savepoint", folder})

	// As if it had been killed just before its end.
	if _, err := kadm.NewClient(f.client).CreateTopic(t.Context(), 2, 1, nil, "shop-rescale-journal"); err != nil {
		t.Fatal(err)
	}
	_, said = clitest.Run(t, clitest.ExitFailure, []string{"state", "import", "--module", module, "--savepoint", folder})
	clitest.Has(t, said, "application shop has this savepoint already: start it")
	stop := f.start(3)
	defer stop()
	file := filepath.Join(t.TempDir(), "states.jsonl")
	wait.Until(t, "all messages are counted", func() bool {
		clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module, "--function", "shop/cart", file})
		return counted(t, file) >= total
	})
}

// Flink has read so many records and counted some of them, the others wait. Here all are counted once, with the delayed messages and what came since.
func TestAnApplicationGoesOnWhereFlinkStopped(t *testing.T) {
	virtual.Test(t, testAnApplicationGoesOnWhereFlinkStopped)
}

func testAnApplicationGoesOnWhereFlinkStopped(t *testing.T) {
	folder := unpacked(t, "statefun-3.3.tgz")
	f := newFlock(t)
	f.text, f.invoke = savepointModule, counting(t)
	module := func() string { return f.module(3) }
	f.createTopic("orders")
	_, said := clitest.Run(t, clitest.ExitFailure, []string{"state", "import", "--module", module(), "--savepoint", folder, "--dry-run"})
	clitest.Has(t, said, "here it has fewer records")
	total := f.fillOrders(folder)
	stopped := unpacked(t, "statefun-3.3-stopped.tgz")
	_, said = clitest.Run(t, clitest.ExitFailure, []string{"state", "import", "--module", module(), "--savepoint", stopped, "--dry-run"})
	clitest.Has(t, said, "the savepoint was taken by flink stop", "--accept-old-positions")
	clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", module(), "--savepoint", stopped, "--dry-run", "--accept-old-positions"})

	out, _ := clitest.Run(t, clitest.ExitOK, []string{"state", "import", "--module", module(), "--savepoint", folder})
	clitest.Has(t, out, "shop/cart", "io.statefun.types/int", "waiting messages come with them", "delayed messages come with them", "topic orders resumes at offsets")
	_, said = clitest.Run(t, clitest.ExitFailure, []string{"state", "import", "--module", module(), "--savepoint", folder})
	clitest.Has(t, said, "application shop has this savepoint already: start it")

	stop := f.start(3)
	file := filepath.Join(t.TempDir(), "states.jsonl")
	wait.Until(t, "all messages are counted", func() bool {
		clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module(), "--function", "shop/cart", file})
		return counted(t, file) >= total
	})
	stop()
	clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module(), file})
	if got := counted(t, file); got != total {
		t.Errorf("%d messages are counted, want %d", got, total)
	}
	_, said = clitest.Run(t, clitest.ExitFailure, []string{"state", "import", "--module", module(), "--savepoint", folder})
	clitest.Has(t, said, "application shop")
}

// What an application has of a savepoint is known again: over a slow network, and after a rescale, before the application runs and after.
func TestASavepointIsImportedOnce(t *testing.T) {
	virtual.Test(t, testASavepointIsImportedOnce)
}

func testASavepointIsImportedOnce(t *testing.T) {
	folder := unpacked(t, "statefun-3.3.tgz")
	f := newFlock(t)
	f.text, f.invoke = savepointModule, counting(t)
	f.createTopic("orders")
	f.fillOrders(folder)
	importInto := func(partitions, code int) string {
		module := f.module(partitions)
		_, said := clitest.Run(t, code, []string{"state", "import", "--module", module, "--savepoint", folder})
		return said
	}
	rescaleTo := func(partitions int) {
		module := f.module(partitions)
		clitest.Run(t, clitest.ExitOK, []string{"rescale", "--module", module, "--partitions", strconv.Itoa(partitions)})
	}
	importInto(3, clitest.ExitOK)
	_, said := clitest.Run(t, clitest.ExitFailure, []string{"state", "import", "--module", f.module(3), "--savepoint", folder}, slowly)
	clitest.Has(t, said, "application shop has this savepoint already: start it")
	rescaleTo(4)
	clitest.Has(t, importInto(4, clitest.ExitFailure), "application shop has this savepoint already: start it")
	f.start(4)()
	rescaleTo(5)
	clitest.Has(t, importInto(5, clitest.ExitFailure), "application shop has ", "start it", "--application-id")
}

// Flink was drained, so the positions are old: that is refused, or accepted. Each of two ingresses goes on at its own position.
func TestTwoIngressesOfOneTopicGoOnWhereEachStopped(t *testing.T) {
	virtual.Test(t, testTwoIngressesOfOneTopicGoOnWhereEachStopped)
}

func testTwoIngressesOfOneTopicGoOnWhereEachStopped(t *testing.T) {
	folder := unpacked(t, "statefun-3.2-drained.tgz")
	f := newFlock(t)
	f.text, f.invoke = savepointModule+`---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/audits
  address: BROKER
  consumerGroupId: shop-audits
  startupPosition: {type: earliest}
  topics: [{topic: orders, valueType: shop/order, targets: [shop/audit]}]
`, counting(t)
	f.createTopic("orders")
	total := f.fillOrders(folder)
	module := f.module(3)
	arguments := []string{"state", "import", "--module", module, "--savepoint", folder}
	_, said := clitest.Run(t, clitest.ExitFailure, arguments)
	clitest.Has(t, said, "the savepoint was taken by flink stop", "--accept-old-positions")
	out, _ := clitest.Run(t, clitest.ExitOK, append(arguments, "--accept-old-positions"))
	clitest.Has(t, out, "topic orders resumes at offsets 109 106 0 0", "orders resumes at offsets 5155 5155 5000 5000")
	defer f.start(3)()
	file := filepath.Join(t.TempDir(), "states.jsonl")
	for function, want := range map[string]int64{ // 1,000 were counted, or wait
		"shop/cart": 1000 + total - 109 - 106, "shop/audit": 1000 + total - 2*5155 - 2*5000,
	} {
		wait.Until(t, function+" has counted all records", func() bool {
			clitest.Run(t, clitest.ExitOK, []string{"state", "export", "--module", module, "--function", function, file})
			got := counted(t, file)
			if got > want {
				t.Fatalf("%s has counted %d records, want %d", function, got, want)
			}
			return got == want
		})
	}
}

// counted sums up the states called count.
func counted(t *testing.T, file string) (sum int64) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		var value struct {
			State string
			Value any
		}
		if err := json.Unmarshal([]byte(line), &value); err != nil {
			t.Fatal(err)
		}
		if n, is := value.Value.(float64); is && value.State == "count" {
			sum += int64(n)
		}
	}
	return sum
}

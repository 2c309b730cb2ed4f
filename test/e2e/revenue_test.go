package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	shopProducts     = 199
	shopPriceChanges = 40 // of each product, so that a worker cannot read the table in one fetch
	shopEvents       = 6000
	pricesTopic      = "db.public.prices"
)

// TestTheRevenueExampleIsExactUnderKills runs examples/revenue-python with its generated module. The first events are written before the prices,
// so their totals are right only if the table loads first.
func TestTheRevenueExampleIsExactUnderKills(t *testing.T) {
	t.Parallel()
	s := newRevenueShop(t, needBroker(t, kafka44))
	output := s.cluster.read(t, s.topic("revenue"), s.topic("unpriced"))
	s.produce(append(s.events(), s.changes()...))()
	s.startWorker(0)
	s.startWorker(1)
	s.workers[0].awaitReady()
	s.killAndStart(0)

	for _, victim := range []int{1, 0} {
		before := len(output.AwaitRecords(t, len(s.want)))
		s.workers[1-victim].awaitReady()
		s.workers[victim].awaitReady()
		wait.Until(t, "each worker to run a partition", func() bool { return s.workers[0].running() > 0 && s.workers[1].running() > 0 })
		written := s.produce(s.events())
		output.AwaitRecords(t, before+1)
		s.killAndStart(victim)
		seen, _ := output.All()
		t.Logf("worker %d was killed after %d of %d results", victim, len(seen), len(s.want))
		written()
	}
	output.AwaitRecords(t, len(s.want))
	for _, w := range s.workers {
		w.awaitReady()
	}
	for _, w := range s.workers {
		w.stop()
	}
	s.check()
}

// foreignRecord has the arguments of confluent-kafka's produce.
type foreignRecord struct {
	Topic   string            `json:"topic"`
	Key     string            `json:"key,omitempty"`
	Value   string            `json:"value,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
}

// A booking is what a receipt adds to the total of a product. It has no cents if the product has no price.
type booking struct {
	sku   string
	cents int
}

type revenueShop struct {
	*app
	folders string
	workers [2]*worker
	want    map[string]booking // by receipt
}

func newRevenueShop(t *testing.T, broker *cluster) *revenueShop {
	s := &revenueShop{app: newApp(t, broker), folders: t.TempDir(), want: map[string]booking{}}
	source, err := os.ReadFile("../../examples/revenue-python/revenue.py")
	s.must(err)
	for name, partitions := range map[string]int32{pricesTopic: 3, "events": 4, "revenue": 1, "unpriced": 1} {
		broker.createTopic(t, s.topic(name), partitions)
		source = bytes.ReplaceAll(source, fmt.Appendf(nil, "%q", name), fmt.Appendf(nil, "%q", s.topic(name))) // other tests share the broker
	}
	file := filepath.Join(s.folders, "revenue.py")
	s.must(os.WriteFile(file, source, 0o644))
	interpreter, err := sdks.NewestPython(t.Context())
	s.must(err)
	python := func(command string, flags ...string) *exec.Cmd {
		cmd := exec.Command(interpreter, append([]string{"-m", "statefun_kafka", command, file}, flags...)...)
		cmd.Env = append(os.Environ(), "PYTHONPATH=../../python/src")
		return cmd
	}

	address := realkafka.FreeAddress(t)
	_, port, _ := net.SplitHostPort(address)
	startCommand(t, "functions", python("serve", "--port", port)).awaitLine(t, "served at")
	generate := python("module", "--brokers", broker.addr(), "--url", "http://"+address+"/")
	generate.Stderr = t.Output()
	module, err := generate.Output()
	s.must(err)
	s.setModule(string(module))
	return s
}

func (s *revenueShop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *revenueShop) startWorker(i int) {
	s.worker = fmt.Sprint("worker-", i)
	s.folder = filepath.Join(s.folders, s.worker)
	s.workers[i] = s.start()
}

func (s *revenueShop) killAndStart(i int) {
	s.workers[i].Kill()
	s.startWorker(i)
}

// produce starts the producer. The result waits until the broker has all records.
func (s *revenueShop) produce(records []foreignRecord) (written func()) {
	interpreter, err := sdks.ConfluentClient(s.t.Context())
	s.must(err)
	input, err := json.Marshal(records)
	s.must(err)
	var complaints strings.Builder
	cmd := exec.CommandContext(s.t.Context(), interpreter, "testdata/produce.py", s.cluster.addr())
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &complaints
	s.must(cmd.Start())
	return func() {
		if err := cmd.Wait(); err != nil {
			s.t.Fatalf("%s: %v\n%s", cmd, err, &complaints)
		}
	}
}

// lastPrice is 0 for a product whose row is deleted.
func lastPrice(product int) int {
	if product%10 == 0 {
		return 0
	}
	return 100 + product
}

// changes are the events of the table, as Debezium writes them with Connect's JsonConverter.
func (s *revenueShop) changes() (records []foreignRecord) {
	const (
		row = `{"type":"struct","optional":true,"fields":[{"type":"string","field":"sku"},{"type":"int32","field":"cents"}],"field":`
		key = `{"schema":{"type":"struct","fields":[{"type":"string","field":"sku"}],"name":"db.public.prices.Key"},"payload":{"sku":"p-%d"}}`

		envelope = `{"schema":{"type":"struct","fields":[` + row + `"before"},` + row + `"after"},{"type":"string","field":"op"}],` +
			`"name":"db.public.prices.Envelope"},"payload":{"before":%s,"after":%s,"op":%q}}`
	)
	for product := range shopProducts {
		add := func(value string) {
			records = append(records, foreignRecord{Topic: s.topic(pricesTopic), Key: fmt.Sprintf(key, product), Value: value})
		}
		before, op := "null", "r"
		for left := shopPriceChanges - 1; left >= 0; left-- {
			after := fmt.Sprintf(`{"sku":"p-%d","cents":%d}`, product, lastPrice(product)+left)
			add(fmt.Sprintf(envelope, before, after, op))
			before, op = after, "u"
		}
		if product%20 == 0 { // the other deleted rows have only a tombstone, as after a compaction
			add(fmt.Sprintf(envelope, before, "null", "d"))
		}
		if lastPrice(product) == 0 {
			add("")
		}
	}
	return records
}

// events are further events, whose results are noted in want. Most are of a type that the example does not take, and have no product.
func (s *revenueShop) events() (records []foreignRecord) {
	for i := range shopEvents {
		product, receipt, amount := i%shopProducts, fmt.Sprint("r-", len(s.want)), 1+i%7
		sku := fmt.Sprint("p-", product)
		kind, value := "viewed", `{"page":"/"}`
		switch i % 5 {
		case 0:
			kind, value = "sold", fmt.Sprintf(`{"receipt":%q,"product":{"sku":%q},"units":%d}`, receipt, sku, amount)
			s.want[receipt] = booking{sku, amount * lastPrice(product)}
		case 1:
			kind, value = "refunded", fmt.Sprintf(`{"receipt":%q,"product":{"sku":%q},"cents":%d}`, receipt, sku, amount)
			s.want[receipt] = booking{sku, -amount}
		}
		records = append(records, foreignRecord{Topic: s.topic("events"), Value: value, Headers: map[string]string{"type": kind}})
	}
	return records
}

// check finds each receipt once in the output, with its amount as the difference from the total before.
func (s *revenueShop) check() {
	found := func(receipt string, got booking) {
		if want, open := s.want[receipt]; !open || got != want {
			s.t.Fatalf("the receipt %s is booked as %+v, want %+v (for the first time: %t)", receipt, got, want, open)
		}
		delete(s.want, receipt)
	}
	s.cluster.readToEnd(s.t, s.topic("unpriced"), func(r *kgo.Record) { found(string(r.Value), booking{sku: string(r.Key)}) })
	totals := map[string]int{}
	s.cluster.readToEnd(s.t, s.topic("revenue"), func(r *kgo.Record) {
		var line struct {
			Receipt string
			Total   int
		}
		s.must(json.Unmarshal(r.Value, &line))
		sku := string(r.Key)
		if line.Total == totals[sku] {
			s.t.Fatalf("the receipt %s is booked with the price of the deleted product %s", line.Receipt, sku)
		}
		found(line.Receipt, booking{sku, line.Total - totals[sku]})
		totals[sku] = line.Total
	})
	if len(s.want) > 0 {
		s.t.Errorf("%d receipts are not booked", len(s.want))
	}
}

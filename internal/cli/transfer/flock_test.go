package transfer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/rescale"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wire"
)

// rescaledModule is for N = %d partitions.
const rescaledModule = `
kind: statefun-kafka.v1/application
spec: {id: app, partitions: %d}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: t/*, urlPathTemplate: "http://localhost:1/"}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: t/in
  address: BROKER
  consumerGroupId: app
  startupPosition: {type: earliest}
  topics: [{topic: in, valueType: io.statefun.types/string, targets: [t/f]}]
---
kind: io.statefun.kafka.v1/egress
spec: {id: t/out, address: BROKER}
`

// flock is an application whose every effect can be told from the records of its egress: <function>/<id> = <count> <text>.
type flock struct {
	t       *testing.T
	addr    string
	client  *kgo.Client
	mailer  *kgo.Client // of mail; nil: it has not been needed on this cluster
	queue   bool        // records are on their way together; see together
	blocked atomic.Bool
	worker  *worker.Worker // of start
	invoke  func(context.Context, []byte) ([]byte, error)
	disks   string
	text    string              // of the module, for N = %d partitions
	logged  bytes.Buffer        // by the worker of start, to be read once that has stopped
	next    map[string]int      // of the commands sent to each id
	want    map[string][]string // texts in their order, by address and sender
	earlier map[string][]string // what was heard on a cluster that is lost
}

func newFlock(t *testing.T) *flock {
	t.Helper()
	return newFlockAt(t, clitest.StartBroker(t, broker.Topic{Name: "in", Partitions: 6}, broker.Topic{Name: "out", Partitions: 3}))
}

func newFlockAt(t *testing.T, addr string) *flock {
	t.Helper()
	f := &flock{t: t, addr: addr, disks: t.TempDir(), text: rescaledModule, next: map[string]int{}, want: map[string][]string{}}
	client, err := virtual.NewClient(kgo.SeedBrokers(f.addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	f.client = client
	count := statefun.ValueSpec{Name: "n", ValueType: statefun.Int32Type}
	builder := statefun.StatefulFunctionsBuilder()
	for name, function := range map[string]statefun.StatefulFunctionPointer{"t/f": f.first, "t/g": f.second, "t/h": f.second} {
		err := builder.WithSpec(statefun.StatefulFunctionSpec{FunctionType: statefun.TypeNameFrom(name), States: []statefun.ValueSpec{count},
			Function: statefun.StatefulFunctionPointer(func(ctx statefun.Context, m statefun.Message) error {
				if f.blocked.Load() && (strings.HasPrefix(ctx.Self().Id, "stuck") || name == "t/g") {
					return errors.New("blocked")
				}
				var n int32
				ctx.Storage().Get(count, &n)
				n++
				ctx.Storage().Set(count, n)
				ctx.SendEgress(statefun.KafkaEgressBuilder{Target: statefun.TypeNameFrom("t/out"), Topic: "out",
					Key: strings.TrimPrefix(name, "t/") + "/" + ctx.Self().Id, Value: fmt.Sprintf("%d %s", n, m.AsString())})
				return function(ctx, m)
			})})
		if err != nil {
			t.Fatal(err)
		}
	}
	f.invoke = builder.AsHandler().Invoke
	return f
}

// first sends on what it is told, sets timers and cancels them.
func (f *flock) first(ctx statefun.Context, m statefun.Message) error {
	id, words := ctx.Self().Id, strings.Fields(m.AsString())
	token, err := statefun.NewCancellationToken("token-" + words[len(words)-1])
	if err != nil {
		return err
	}
	to := func(function, id, text string) statefun.MessageBuilder {
		return statefun.MessageBuilder{Target: statefun.Address{FunctionType: statefun.TypeNameFrom(function), Id: id}, Value: text}
	}
	switch words[1] {
	case "send":
		ctx.Send(to("t/g", words[2], id+" "+words[0]))
	case "later":
		ctx.SendAfter(3*time.Second, to("t/h", id, id+" "+words[0]))
	case "timer":
		ctx.SendAfterWithCancellationToken(time.Hour, token, to("t/h", id, id+" "+words[0]))
	case "cancel":
		ctx.CancelDelayedMessage(token)
	}
	return nil
}

func (f *flock) second(statefun.Context, statefun.Message) error { return nil }

// tell makes the next command of an id; what comes of it is expected. Every path of an id's commands keeps one order.
func (f *flock) tell(id, command string) string {
	f.next[id]++
	text := fmt.Sprintf("%d %s", f.next[id], command)
	f.expect("f/"+id, "", text)
	words := strings.Fields(command)
	switch words[0] {
	case "send":
		f.expect("g/"+words[1], id, fmt.Sprintf("%s %d", id, f.next[id]))
	case "later":
		f.expect("h/"+id, id, fmt.Sprintf("%s %d", id, f.next[id]))
	}
	return text
}

func (f *flock) expect(address, sender, text string) {
	key := address + " from " + sender
	f.want[key] = append(f.want[key], text)
}

func (f *flock) send(id, command string) {
	f.t.Helper()
	f.produce(f.client, &kgo.Record{Topic: "in", Key: []byte(id), Value: stringValue(f.tell(id, command))})
}

func (f *flock) produce(client *kgo.Client, r *kgo.Record) {
	f.t.Helper()
	client.Produce(context.Background(), r, func(_ *kgo.Record, err error) {
		if err != nil {
			f.t.Error(err)
		}
	})
	if !f.queue {
		f.flush()
	}
}

// together lets the broker have many records in a few requests. It has all of them when together returns.
func (f *flock) together(send func()) {
	f.t.Helper()
	f.queue = true
	send()
	f.queue = false
	f.flush()
}

// sendAll sends the same command to several ids.
func (f *flock) sendAll(ids []string, command string) {
	f.t.Helper()
	f.together(func() {
		for _, id := range ids {
			f.send(id, command)
		}
	})
}

func (f *flock) flush() {
	f.t.Helper()
	for _, client := range []*kgo.Client{f.client, f.mailer} {
		if client == nil {
			continue
		}
		if err := client.Flush(context.Background()); err != nil {
			f.t.Fatal(err)
		}
	}
}

// stringValue is a value of the SDK's string type.
func stringValue(s string) []byte {
	return protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), s)
}

// mail leaves a command in the mailbox as another worker would that read it from an ingress partition.
func (f *flock) mail(topic string, n int32, id, command string) {
	f.t.Helper()
	value := protocol.AppendTypedValue(nil, "io.statefun.types/string", stringValue(f.tell(id, command)))
	e := protocol.Envelope{Target: protocol.Address{Type: protocol.TypeName{Namespace: "t", Name: "f"}, ID: id}, Invocation: protocol.AppendInvocation(nil, nil, value)}
	key, data := router.Encode(e)
	if f.mailer == nil {
		client, err := virtual.NewClient(kgo.SeedBrokers(f.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			f.t.Fatal(err)
		}
		f.t.Cleanup(client.Close)
		f.mailer = client
	}
	f.produce(f.mailer, &kgo.Record{Topic: topic, Partition: router.Partition(id, n), Key: key, Value: data})
}

// module writes the module for n partitions and returns its path.
func (f *flock) module(n int) string {
	f.t.Helper()
	return clitest.WriteModule(f.t, fmt.Sprintf(f.text, n), f.addr)
}

// inProcess is the module for n partitions with its functions in this program.
func (f *flock) inProcess(n int) *module.Module {
	f.t.Helper()
	m, err := module.Load([]string{f.module(n)}, module.Options{})
	if err != nil {
		f.t.Fatal(err)
	}
	for i := range m.Endpoints {
		m.Endpoints[i].Transport = module.Transport{Kind: module.TransportInProcess}
	}
	return m
}

// newWorker makes a worker for n partitions.
func (f *flock) newWorker(n int, stateDir, id string, log *slog.Logger) *worker.Worker {
	f.t.Helper()
	w, err := worker.New(worker.Config{
		Module: f.inProcess(n), Brokers: []string{f.addr}, StateDir: stateDir, WorkerID: id, Logger: log, ClientOptions: virtual.ClientOptions(),
		Functions: wire.InProcess(func(ctx context.Context, _ protocol.TypeName, request []byte) ([]byte, error) {
			return f.invoke(ctx, request)
		}),
	})
	if err != nil {
		f.t.Fatal(err)
	}
	return w
}

// start runs a worker on n partitions until stop.
func (f *flock) start(n int) (stop func()) {
	f.t.Helper()
	f.logged.Reset()
	logs := slog.New(slog.NewTextHandler(&f.logged, nil))
	if os.Getenv("RESCALE_TEST_LOG") != "" {
		logs = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	w := f.newWorker(n, f.disks, "w1", logs)
	f.worker = w
	ctx, cancel := context.WithCancel(f.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	wait.Until(f.t, "the worker is ready", func() bool {
		select {
		case err := <-ended:
			f.t.Fatalf("the worker ended: %v", err)
		default:
		}
		return w.Ready() == nil
	})
	return func() {
		cancel()
		if err := <-ended; err != nil {
			f.t.Fatal(err)
		}
	}
}

// heard reads all committed records of the egress, by their keys.
func (f *flock) heard() map[string][]string {
	f.t.Helper()
	got := map[string][]string{}
	for key, values := range f.earlier {
		got[key] = slices.Clone(values)
	}
	for _, r := range committed(f.t, f.addr, "out") {
		got[string(r.Key)] = append(got[string(r.Key)], string(r.Value))
	}
	return got
}

// committed reads a topic to its end; what is behind an open transaction is not there.
func committed(t *testing.T, addr, topic string) (records []*kgo.Record) {
	t.Helper()
	client, err := virtual.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.KeepControlRecords()) // a marker may be the last record of a partition
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx := wait.Context(t)
	ends, err := kadm.NewClient(client).ListCommittedOffsets(ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	unread := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			unread[o.Partition] = o.Offset
		}
	})
	for len(unread) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("topic %s is not read to its ends: %v are left", topic, unread)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset+1 >= unread[r.Partition] {
				delete(unread, r.Partition)
			}
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
		})
	}
	return records
}

// await waits until everything that is expected of the addresses has come, no matter in which order.
func (f *flock) await(chosen func(address string) bool) {
	f.t.Helper()
	missing := 0
	for key, texts := range f.want {
		if address, _, _ := strings.Cut(key, " "); chosen(address) {
			missing += len(texts)
		}
	}
	for address, values := range f.earlier {
		if chosen(address) {
			missing -= len(values)
		}
	}
	client, err := virtual.NewClient(kgo.SeedBrokers(f.addr), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		f.t.Fatal(err)
	}
	defer client.Close()
	ctx := wait.Context(f.t)
	for missing > 0 {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if chosen(string(r.Key)) {
				missing--
			}
		})
		if ctx.Err() != nil {
			f.t.Fatalf("waited in vain for %d more effects", missing)
		}
	}
}

// check holds all effects against what is expected: counts without a gap, and what one sender sent in its order.
func (f *flock) check() {
	f.t.Helper()
	got := map[string][]string{}
	for address, values := range f.heard() {
		for i, value := range values {
			n, text, _ := strings.Cut(value, " ")
			if n != strconv.Itoa(i+1) {
				f.t.Errorf("%s: effect %d says that it is number %s", address, i+1, n)
			}
			sender := ""
			if !strings.HasPrefix(address, "f/") {
				sender, _, _ = strings.Cut(text, " ")
			}
			key := address + " from " + sender
			got[key] = append(got[key], text)
		}
	}
	for key, want := range f.want {
		if !slices.Equal(got[key], want) {
			f.t.Errorf("%s:\n got %q\nwant %q", key, got[key], want)
		}
		delete(got, key)
	}
	for key, texts := range got {
		f.t.Errorf("%s: nobody sent %q", key, texts)
	}
}

func (f *flock) config(n int32) rescale.Config {
	f.t.Helper()
	m, err := module.Load([]string{clitest.WriteModule(f.t, fmt.Sprintf(rescaledModule, n), f.addr)}, module.Options{})
	if err != nil {
		f.t.Fatal(err)
	}
	c := rescale.Config{ApplicationID: "app", Partitions: n, WorkDir: f.t.TempDir(), RowsAtOnce: 40}
	if c.Reading, c.Producing, err = kafka.ForModule(m, m.Brokers); err != nil {
		f.t.Fatal(err)
	}
	c.Reading, c.Producing = c.Reading.With(clitest.InMemory.ClientOptions...), c.Producing.With(clitest.InMemory.ClientOptions...)
	return c
}

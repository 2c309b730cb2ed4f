package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/backup"
)

const relayIDs = 60

// TestTheClusterIsLost makes backups of two workers under load whose messages cross between them. Then the cluster is killed and its
// disk is thrown away. On another cluster, of another Kafka version, the application goes on from the last backup.
func TestTheClusterIsLost(t *testing.T) {
	t.Parallel()
	lost := ownBroker(t, kafka44, nil)
	a := newApp(t, lost)
	relayModule := func() {
		a.setModule(endpoint("relay.fns/*", serve(t, relay(t, a.topic("out"))).url()),
			ingress("relay.io/in", ingressTopic{"in", "relay.types/text", []string{"relay.fns/first"}}), egress("relay.io/out"))
		a.cluster.createTopic(t, a.topic("in"), 4)
		a.cluster.createTopic(t, a.topic("out"), 2)
	}
	relayModule()
	second := *a
	second.worker, second.folder = "worker-2", filepath.Join(t.TempDir(), "state")
	workers := []*worker{a.startReady(), second.startReady()}
	sent, stop := feedRelay(t, lost, a.topic("in"))
	var file string
	for n := range 2 {
		before := sent.Load()
		file = filepath.Join(t.TempDir(), fmt.Sprintf("%d.backup.gz", n))
		said := a.run(0, "backup", file, "--log-level", "debug")
		b := readRelay(t, file)
		t.Logf("%d sent before the backup, %d after: %d processed, %d messages wait\n%s", before, sent.Load(), total(b.first), total(b.waiting), said)
		for i := range relayIDs {
			id := strconv.Itoa(i)
			if b.first[id] != b.second[id]+b.waiting[id] {
				t.Errorf("backup %d: %s has sent %d messages; %d have come and %d wait", n, id, b.first[id], b.second[id], b.waiting[id])
			}
		}
	}
	stop()
	lost.end(t, syscall.SIGKILL)
	for _, w := range workers {
		w.Kill()
	}
	if err := os.RemoveAll(filepath.Dir(lost.real.LogFile())); err != nil {
		t.Fatal(err)
	}

	a.cluster, a.folder = ownBroker(t, kafka39, nil), filepath.Join(t.TempDir(), "state")
	relayModule()
	a.run(0, "restore", file, "--partitions", "3")
	w := a.startReady()
	var next []*kgo.Record
	want := readRelay(t, file).first
	for i := range relayIDs {
		next = append(next, &kgo.Record{Topic: a.topic("in"), Key: []byte(strconv.Itoa(i)), Value: []byte(`"go on"`)})
		want[strconv.Itoa(i)]++
	}
	a.cluster.send(t, next...)
	out := a.cluster.read(t, a.topic("out"))
	counted := func(records []*kgo.Record) map[string]int {
		last := map[string]int{}
		for _, r := range records {
			id, n := string(r.Key), 0
			if _, err := fmt.Sscan(string(r.Value), &n); err != nil || last[id] > 0 && n != last[id]+1 {
				t.Fatalf("%s: %s comes behind %d (%v)", id, r.Value, last[id], err)
			}
			last[id] = n
		}
		return last
	}
	out.Until(t, "what waited, and one more for each id", func(records []*kgo.Record) bool { return total(counted(records)) >= total(want) })
	if got := counted(out.AwaitRecords(t, relayIDs)); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("counts after the restore:\n got %v\nwant %v", got, want)
	}
	w.stop()
}

func total(counts map[string]int) (n int) {
	for _, c := range counts {
		n += c
	}
	return n
}

// run runs a command for the application and wants it to end with the code.
func (a *app) run(code int, command string, args ...string) string {
	a.t.Helper()
	cmd := exec.Command(a.program, append([]string{command, "--module", a.module, "--brokers", a.cluster.addr(), "--application-id", a.id}, args...)...)
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != code {
		a.t.Fatalf("%s %v ended with %d, want %d:\n%s", command, args, got, code, out)
	}
	return string(out)
}

// relay serves two functions that count. The first one sends each input on to the second one, under another id and so mostly in
// another partition.
func relay(t *testing.T, topic string) http.Handler {
	t.Helper()
	count := statefun.ValueSpec{Name: "count", ValueType: statefun.Int32Type}
	next := func(ctx statefun.Context) int32 {
		var n int32
		ctx.Storage().Get(count, &n)
		ctx.Storage().Set(count, n+1)
		return n + 1
	}
	builder := statefun.StatefulFunctionsBuilder()
	for name, function := range map[string]statefun.StatefulFunctionPointer{
		"relay.fns/first": func(ctx statefun.Context, _ statefun.Message) error {
			next(ctx)
			ctx.Send(statefun.MessageBuilder{Target: statefun.Address{FunctionType: statefun.TypeNameFrom("relay.fns/second"), Id: "of-" + ctx.Self().Id}, Value: "text"})
			return nil
		},
		"relay.fns/second": func(ctx statefun.Context, _ statefun.Message) error {
			ctx.SendEgress(statefun.KafkaEgressBuilder{Target: statefun.TypeNameFrom("relay.io/out"), Topic: topic,
				Key: strings.TrimPrefix(ctx.Self().Id, "of-"), Value: fmt.Sprint(next(ctx))})
			return nil
		},
	} {
		err := builder.WithSpec(statefun.StatefulFunctionSpec{FunctionType: statefun.TypeNameFrom(name), States: []statefun.ValueSpec{count}, Function: function})
		if err != nil {
			t.Fatal(err)
		}
	}
	return builder.AsHandler()
}

// feedRelay sends some thousand records a second until stop.
func feedRelay(t *testing.T, c *cluster, topic string) (sent *atomic.Int64, stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	sent, ended := &atomic.Int64{}, make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			for i := range relayIDs {
				c.client.Produce(ctx, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(i)), Value: []byte(`"go"`)}, nil)
				sent.Add(1)
			}
			select {
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done():
			}
		}
	}()
	return sent, func() { cancel(); <-ended }
}

// relayed is what a backup has of the relay, by id: the counts of both functions, and the messages on the way to the second one.
type relayed struct{ first, second, waiting map[string]int }

func readRelay(t *testing.T, path string) relayed {
	t.Helper()
	r := relayed{map[string]int{}, map[string]int{}, map[string]int{}}
	file, err := openBackup(path)
	if err != nil {
		t.Fatal(err)
	}
	for {
		item, err := file.Next()
		if errors.Is(err, io.EOF) {
			return r
		}
		if err != nil {
			t.Fatal(err)
		}
		if item.Message != nil {
			t.Fatalf("the backup has a message that is none: %+v", item.Message)
		}
		if err := r.add(item.Row); err != nil {
			t.Fatal(err)
		}
	}
}

func (r *relayed) add(row state.Row) error {
	switch row.Key[0] {
	case state.KindPending:
		at, _, err := state.ParsePendingKey(row.Key)
		if at.Type == (protocol.TypeName{Namespace: "relay.fns", Name: "second"}) {
			r.waiting[strings.TrimPrefix(at.ID, "of-")]++
		}
		return err
	case state.KindValue:
		at, _, err := state.ParseValueKey(row.Key)
		if err != nil {
			return err
		}
		value, err := state.ParseValue(row.Value)
		if err != nil {
			return err
		}
		text, err := values.Decode(value.Type, value.Bytes)
		if err != nil {
			return err
		}
		n, err := strconv.Atoi(text)
		if at.Type.Name == "first" {
			r.first[at.ID] = n
		} else {
			r.second[strings.TrimPrefix(at.ID, "of-")] = n
		}
		return err
	}
	return nil
}

func openBackup(path string) (*backup.Reader, error) {
	packed, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	unpacked, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	return backup.NewReader(unpacked)
}

package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
)

const (
	busyTopics     = 20
	busyPartitions = 12
)

// situations is an application of the kind that people ask about: many topics that are busy before the first start, topics that
// share their keys, keys of any bytes, traces in headers. Its function counts the records of each key.
type situations struct {
	app  *app
	out  *reader.Reader
	dead *reader.Reader
}

// TestSituations shares one worker, whose module is not named module.yaml.
func TestSituations(t *testing.T) {
	t.Parallel()
	c := needBroker(t, embedded)
	s := &situations{app: newApp(t, c)}
	topics := []ingressTopic{}
	add := func(name, function string, partitions int32, settings string) {
		c.createTopic(t, s.app.topic(name), partitions)
		topics = append(topics, ingressTopic{name, "situations/record" + settings, []string{"situations/" + function}})
	}
	for i := range busyTopics {
		add(fmt.Sprintf("busy-%d", i), "busy", busyPartitions, "")
	}
	for _, name := range []string{"same-1", "same-2", "same-3"} {
		add(name, "same", 4, "")
	}
	add("binary", "binary", 4, "\n      keyFormat: hex")
	add("traced", "traced", 1, "\n      forwardHeaders: true")
	add("large", "large", 1, "")
	c.createTopic(t, s.app.topic("out"), 4)
	c.createTopic(t, s.app.topic("small"), 1, "max.message.bytes", "10000")
	functions, err := statefun.NewHandler(statefun.Function{Type: "situations/*", States: []statefun.State{seen}, Invoke: s.count})
	if err != nil {
		t.Fatal(err)
	}
	s.app.setModule(endpoint("situations/*", serve(t, functions).url()), ingress("situations/in", topics...), egress("situations/out"))
	named := filepath.Join(filepath.Dir(s.app.module), "staging.yml")
	if err := os.Rename(s.app.module, named); err != nil {
		t.Fatal(err)
	}
	s.app.module = named
	s.out = c.read(t, s.app.topic("out"))

	w := s.app.start()
	t.Run("topics that are written to during the start", func(t *testing.T) { s.busyStart(t, w) })
	s.dead = c.read(t, s.app.topic("dead-letter"))
	t.Run("the same keys in several topics, and records without one", s.sameKeys)
	t.Run("keys that are not text", s.binaryKeys)
	t.Run("traces", s.traces)
	t.Run("a record that its topic does not take", func(t *testing.T) { s.tooLarge(t, w) })
	w.stop()
}

var seen = statefun.Value[int64]("seen")

// count writes the address as key and the count as value, with the headers that came.
func (s *situations) count(ctx *statefun.Context, m statefun.Message) error {
	n, err := seen.Get(ctx)
	if err != nil {
		return err
	}
	seen.Set(ctx, n+1)
	out := statefun.KafkaRecord{Topic: s.app.topic("out"), Key: ctx.Self().String(), Value: strconv.AppendInt(nil, n+1, 10), Headers: m.Headers()}
	ctx.Egress("situations/out", out)
	if ctx.Self().ID == "too large" {
		out.Topic, out.Value = s.app.topic("small"), make([]byte, 100_000)
		_, _ = rand.Read(out.Value) // so that it is not compressed
		ctx.Egress("situations/out", out)
	}
	return nil
}

// awaitCounts waits until each address was counted to its number, one by one.
func (s *situations) awaitCounts(t *testing.T, want map[string]int) {
	t.Helper()
	for address, n := range want {
		s.out.Until(t, fmt.Sprintf("%d records of %s", n, address), func([]*kgo.Record) bool {
			return len(s.out.Of(s.app.topic("out"), address)) >= n
		})
		for i, r := range s.out.Of(s.app.topic("out"), address) {
			if string(r.Value) != strconv.Itoa(i+1) || i >= n {
				t.Fatalf("%s: record %d of %d has the count %s", address, i+1, n, r.Value)
			}
		}
	}
}

// busyStart writes to all topics from before the worker is ready until after it.
func (s *situations) busyStart(t *testing.T, w *worker) {
	want := map[string]int{}
	pace := time.NewTicker(5 * time.Millisecond)
	defer pace.Stop()
	for after, round := 0, 0; after < 50; round++ {
		records := make([]*kgo.Record, busyTopics)
		for i := range records {
			key := fmt.Sprintf("%d-%d", i, round%busyPartitions)
			records[i] = &kgo.Record{Topic: s.app.topic(fmt.Sprintf("busy-%d", i)), Key: []byte(key), Value: []byte("x")}
			want["situations/busy/"+key]++
		}
		s.app.cluster.send(t, records...)
		if after > 0 || (w.Find(`"admin":`) != "" && w.Ready()) {
			after++
		}
		<-pace.C
	}
	s.awaitCounts(t, want)
}

func (s *situations) sameKeys(t *testing.T) {
	const keys, keyless = 333, 33
	want := map[string]int{}
	var records []*kgo.Record
	for _, topic := range []string{"same-1", "same-2", "same-3"} {
		for i := range keys {
			key := strconv.Itoa(i)
			want["situations/same/"+key]++
			records = append(records, &kgo.Record{Topic: s.app.topic(topic), Key: []byte(key), Value: []byte("x")})
			if i%10 == 9 {
				records = append(records, &kgo.Record{Topic: s.app.topic(topic), Value: []byte("x")})
			}
		}
	}
	s.app.cluster.send(t, records...)
	s.awaitCounts(t, want)
	s.dead.AwaitRecords(t, 3*keyless)
}

func (s *situations) binaryKeys(t *testing.T) {
	for _, key := range []string{"\x80", "\x81", "\x80"} {
		s.app.cluster.send(t, &kgo.Record{Topic: s.app.topic("binary"), Key: []byte(key), Value: []byte("x")})
	}
	s.awaitCounts(t, map[string]int{"situations/binary/80": 2, "situations/binary/81": 1})
}

func (s *situations) traces(t *testing.T) {
	trace := kgo.RecordHeader{Key: "traceparent", Value: []byte("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")}
	s.app.cluster.send(t, &kgo.Record{Topic: s.app.topic("traced"), Key: []byte("a"), Value: []byte("x"), Headers: []kgo.RecordHeader{trace}})
	s.awaitCounts(t, map[string]int{"situations/traced/a": 1})
	got := s.out.Of(s.app.topic("out"), "situations/traced/a")[0].Headers
	if len(got) == 0 || got[0].Key != trace.Key || string(got[0].Value) != string(trace.Value) {
		t.Errorf("headers %v, not the trace", got)
	}
}

// tooLarge checks that the log names the address, the topic and its setting, and that nobody else waits.
func (s *situations) tooLarge(t *testing.T, w *worker) {
	topic := s.app.topic("large")
	s.app.cluster.send(t, &kgo.Record{Topic: topic, Key: []byte("too large"), Value: []byte("x")}, &kgo.Record{Topic: topic, Key: []byte("good"), Value: []byte("x")})
	s.awaitCounts(t, map[string]int{"situations/large/good": 1})
	w.awaitLine(t, "situations/large/too large", s.app.topic("small"), "max.message.bytes")
	s.app.cluster.alterTopic(t, s.app.topic("small"), "max.message.bytes", "1000000")
	s.awaitCounts(t, map[string]int{"situations/large/too large": 1})
}

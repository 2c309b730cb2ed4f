package reading

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

const moduleText = `
kind: statefun-kafka.v1/application
spec:
  id: app
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: test/*
  urlPathTemplate: http://localhost:1/
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: test/in
  address: localhost:1
  consumerGroupId: app
  startupPosition: {type: earliest}
  topics:
    - topic: in
      valueType: test/command
      targets: [test/f]
`

// decoding is a reader without a client that reads topic in and the mailbox, with what the worker was told to fail with.
type decoding struct {
	*reader
	t      *testing.T
	failed error
}

// decodingLoop runs at once what it is posted.
type decodingLoop struct {
	Loop     // nil: decoding needs no more of it
	decoding *decoding
}

func (l *decodingLoop) Post(f func()) { f() }

func (l *decodingLoop) Fail(err error) { l.decoding.failed = err }

func newDecoding(t *testing.T, handling string) *decoding {
	file := filepath.Join(t.TempDir(), "module.yaml")
	if err := os.WriteFile(file, []byte(moduleText), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := module.Load([]string{file}, module.Options{})
	if err != nil {
		t.Fatal(err)
	}
	d := &decoding{t: t}
	same := func(topic string) string { return topic }
	sizes := recordsize.New(recordsize.Config{RecordBytes: 1 << 20, DeadLetterBytes: 1 << 20})
	rs := New(t.Context(), Config{
		Module: m, Router: router.New(m), Mailbox: "app-mailbox", Partitions: 1, Log: slog.New(slog.DiscardHandler),
		Sizes:   sizes,
		Invalid: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "invalid"}, []string{"topic", "reason", "handling"}),
		Loop:    &decodingLoop{decoding: d}, DeadLetters: &deadletter.Topic{Name: "letters", Application: "app", Limits: sizes},
	})
	policy, in := module.InvalidHandling{Type: handling}, &m.Ingresses[0]
	d.reader = &reader{readers: rs, cluster: &Cluster{SourceName: same, TopicName: same}, feeds: map[module.TopicPartition]*Feed{
		{Topic: "in"}:          {decoder: rs.decoder(in, &in.Topics[0]), invalid: policy, Source: &task.Source{}},
		{Topic: "app-mailbox"}: {invalid: policy, Source: &task.Source{}},
	}}
	return d
}

func (d *decoding) batch(topic string, records ...*kgo.Record) *Batch {
	for _, r := range records {
		r.Topic = topic
	}
	return d.decode(d.t.Context(), kgo.FetchTopicPartition{Topic: topic, FetchPartition: kgo.FetchPartition{Records: records}})
}

// What a batch keeps of a fetch must be its own: one kept payload would pin the whole fetch, and no limit would know.
// The fetch's buffer is overwritten here; what was decoded before must not change.
func TestPayloadsAreCopiedOutOfTheFetch(t *testing.T) {
	d := newDecoding(t, module.InvalidDeadLetter)
	target := protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "f"}, ID: "mailed"}
	key, value := router.Encode(protocol.Envelope{Target: target, Invocation: []byte("invocation")})
	fetch := []byte("keyvaluebad" + string(key) + string(value))
	mailed := fetch[len("keyvaluebad"):]
	read := d.batch("in", &kgo.Record{Key: fetch[:3], Value: fetch[3:8]})
	invalid := d.batch("in", &kgo.Record{Value: fetch[8:11]})
	mail := d.batch("app-mailbox", &kgo.Record{Key: mailed[:len(key)], Value: mailed[len(key):]})
	clear(fetch)
	if e := read.Envelopes[0]; e.Target.ID != "key" || !strings.Contains(string(e.Invocation), "value") {
		t.Errorf("an ingress record's message aliases the fetch: %q %q", e.Target.ID, e.Invocation)
	}
	if e := mail.Envelopes[0]; e.Target.ID != "mailed" || string(e.Invocation) != "invocation" {
		t.Errorf("a mailbox record's message aliases the fetch: %q %q", e.Target.ID, e.Invocation)
	}
	if letter := invalid.Records[0].DeadLetter; string(letter.Value) != "bad" {
		t.Errorf("a dead-letter record aliases the fetch: %q", letter.Value)
	}
}

// invalidRecordHandling: fail stops the worker before anything is decided about the record. Were the record in the
// batch, a cut between the batch and the failure would commit its offset, and the next start would pass over it.
func TestARecordThatMustFailIsInNoBatch(t *testing.T) {
	d := newDecoding(t, module.InvalidFail)
	value := []byte("r0")
	b := d.batch("in", &kgo.Record{Key: []byte("K"), Value: value}, &kgo.Record{Value: value, Offset: 1}, &kgo.Record{Key: []byte("K"), Value: value, Offset: 2})
	if b.End > 1 {
		t.Errorf("the batch passes over the record, up to %d", b.End)
	}
	if len(b.Records) != 1 {
		t.Errorf("the batch has %d records, want those before the bad one", len(b.Records))
	}
	if d.failed == nil || !strings.Contains(d.failed.Error(), "invalidRecordHandling") {
		t.Errorf("the worker fails with %v", d.failed)
	}
}

func TestTheMessagesOfARecordShareAPartitionOrCross(t *testing.T) {
	const n = 4
	byPartition := map[int32][]string{}
	for i := range 100 {
		id := fmt.Sprint("id", i)
		byPartition[router.Partition(id, n)] = append(byPartition[router.Partition(id, n)], id)
	}
	for name, c := range map[string]struct {
		ids  []string
		want int32
	}{
		"one target":               {byPartition[2][:1], 2},
		"one id":                   {[]string{byPartition[1][0], byPartition[1][0]}, 1},
		"ids of one partition":     {byPartition[3][:3], 3},
		"ids of several":           {[]string{byPartition[0][0], byPartition[0][1], byPartition[1][0]}, ManyPartitions},
		"the first two of several": {[]string{byPartition[0][0], byPartition[2][0], byPartition[2][1]}, ManyPartitions},
	} {
		var envelopes []protocol.Envelope
		for _, id := range c.ids {
			envelopes = append(envelopes, protocol.Envelope{Target: protocol.Address{ID: id}})
		}
		if got := sharedPartition(envelopes, n); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

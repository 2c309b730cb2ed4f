package transaction

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// writeBoth commits a record in each of the topics out and in, with a flush after each, and perhaps offsets.
func writeBoth(ctx context.Context, p *Producer, expects, hasOffsets bool) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	member := func() (Member, error) { return Member{Generation: -1}, nil }
	err := p.Begin()
	if err == nil && expects {
		err = (&Sender{producer: p}).ExpectOffsets(ctx, member)
	}
	results := NewResults("")
	for _, topic := range []string{"out", "in"} {
		p.Produce(ctx, &kgo.Record{Topic: topic}, results.Take)
		err = errors.Join(err, p.Flush(ctx))
	}
	_, _, refused := results.Failed()
	if err = errors.Join(err, refused); err == nil && hasOffsets {
		err = p.CommitOffsets(ctx, member, "t", []Offset{{Topic: "in"}})
	}
	if err != nil {
		return err
	}
	return p.End(ctx)
}

func TestOnRedpandaAnAbortBeforeAnyRequestCommitsNothing(t *testing.T) {
	t.Parallel()
	const add, produce = "AddPartitionsToTxn", "Produce"
	for name, c := range map[string]struct {
		expects, hasOffsets bool
		requests            []string // behind the first
	}{
		"without offsets":       {false, false, []string{produce, add, produce, "EndTxn"}},
		"with offsets":          {false, true, []string{produce, add, produce, "AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn"}},
		"with expected offsets": {true, true, []string{add, produce, add, produce, "TxnOffsetCommit", "EndTxn"}},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			redpanda := proxy.ListenRedpanda(t, start(t, "3.9").Brokers()[0], func(f *proxy.Filter) {
				f.InMemory = true
				delete(f.Change, kmsg.AddOffsetsToTxn) // so that no request is repeated
			})
			settings := at(t, redpanda.Addr())
			var met []string
			for n := 1; n <= len(c.requests)+1; n++ {
				p := open(t, Config{ID: "one", Version: 1, Kafka: settings})
				if err := writeBoth(t.Context(), p, c.expects, c.hasOffsets); err != nil { // its markers must not count for the next one
					t.Fatal(err)
				}
				redpanda.AbortBefore(n)
				err := writeBoth(t.Context(), p, c.expects, c.hasOffsets)
				request := redpanda.AbortedBefore()
				if (err == nil) != (request == "") {
					t.Errorf("after an abort before %q, the error is %v", request, err)
				}
				met = append(met, request)
			}
			if !slices.Equal(met, append(c.requests, "")) {
				t.Errorf("aborts came before %q", met)
			}
			for _, topic := range []string{"out", "in"} {
				log, err := finisher(t, settings).cluster.Read(t.Context(), topic, 0, 0, 1<<20)
				if want := len(met) + 1; err != nil || len(log.Records) != want {
					t.Errorf("topic %s has %d committed records (%v), want %d", topic, len(log.Records), err, want)
				}
			}
		})
	}
}

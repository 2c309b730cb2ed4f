package outbox

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The topic takes 1 MiB. A record of 3 MiB that was accepted because it fits compressed is delivered, in its place among
// small ones.
func TestALargeRecordIsDeliveredCompressed(t *testing.T) {
	virtual.Test(t, testALargeRecordIsDeliveredCompressed)
}

func testALargeRecordIsDeliveredCompressed(t *testing.T) {
	s := newStrict(t)
	large := strings.Repeat(`{"order":17,"status":"paid"},`, 3<<20/29)
	texts := []string{"before", large, "behind"}
	s.lane(t.Context(), 0, 10, texts)
	if refused := s.until(len(texts)); len(refused) > 0 {
		t.Fatalf("%d records were refused", len(refused))
	}
	reader, err := virtual.NewClient(kgo.SeedBrokers(s.cluster.ListenAddrs()...), kgo.ConsumeTopics("out"))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var got []*kgo.Record
	for len(got) < len(texts) && ctx.Err() == nil {
		got = append(got, reader.PollFetches(ctx).Records()...)
	}
	if len(got) != len(texts) {
		t.Fatalf("%d records arrived, not %d", len(got), len(texts))
	}
	for i, r := range got {
		codec := kgo.CodecNone
		if texts[i] == large {
			codec = kgo.CodecGzip
		}
		if string(r.Value) != texts[i] || r.Attrs.CompressionType() != uint8(codec) {
			t.Errorf("record %d has %d bytes and codec %d, not %d and %d", i, len(r.Value), r.Attrs.CompressionType(), len(texts[i]), codec)
		}
	}
}

// What was handed on together may be more than the topic takes in a batch.
func TestARoundIsSplitIntoBatchesThatTheTopicTakes(t *testing.T) {
	virtual.Test(t, testARoundIsSplitIntoBatchesThatTheTopicTakes)
}

func testARoundIsSplitIntoBatchesThatTheTopicTakes(t *testing.T) {
	s := newStrict(t)
	largest := 0
	s.batch = func(size int) { largest = max(largest, size) }
	var texts []string
	for i := range 5 {
		texts = append(texts, fmt.Sprint(i, strings.Repeat("x", 400<<10)))
	}
	s.lane(t.Context(), 0, 10, texts)
	if refused := s.until(len(texts)); len(refused) > 0 || largest > 1<<20 || largest < 800<<10 {
		t.Errorf("%d records were refused, the largest batch had %d bytes", len(refused), largest)
	}
}

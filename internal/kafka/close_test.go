package kafka

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The broker keeps the metadata of an added topic back until the client ends its fetch session, and never answers that: Close waits a second
// for it, in which a client that has taken the topic asks where that ends.
func TestAReaderThatClosesDoesNotBeginAnAddedPartition(t *testing.T) {
	virtual.Test(t, testAReaderThatClosesDoesNotBeginAnAddedPartition)
}

func testAReaderThatClosesDoesNotBeginAnAddedPartition(t *testing.T) {
	cluster := kfake.MustCluster(kfake.ListenFn(memnet.Listen), kfake.NumBrokers(1), kfake.SeedTopics(1, "first", "added"))
	defer cluster.Close()
	given := map[string]map[int32]kgo.Offset{"first": {0: kgo.NewOffset().At(0)}}
	client := readerWithSession(t, cluster, given)

	asked, closing := make(chan struct{}), make(chan struct{})
	sayAsked, sayClosing := sync.OnceFunc(func() { close(asked) }), sync.OnceFunc(func() { close(closing) })
	defer sayClosing()
	var begun atomic.Bool
	cluster.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		switch r := r.(type) {
		case *kmsg.MetadataRequest:
			if slices.ContainsFunc(r.Topics, func(t kmsg.MetadataRequestTopic) bool { return t.Topic != nil && *t.Topic == "added" }) {
				sayAsked()
				cluster.SleepControl(func() { <-closing })
			}
		case *kmsg.FetchRequest:
			if r.SessionID != 0 && r.SessionEpoch == -1 {
				sayClosing()
				return nil, nil, true
			}
		case *kmsg.ListOffsetsRequest:
			begun.Store(true)
		}
		return nil, nil, false
	})
	given["added"] = map[int32]kgo.Offset{0: kgo.NewOffset().AtEnd()}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{"added": given["added"]})
	<-asked
	CloseReader(client, given)
	if begun.Load() {
		t.Error("the client began to read a partition while it was closed")
	}
}

// readerWithSession is a client that has read a record of the topic "first".
func readerWithSession(t *testing.T, cluster *kfake.Cluster, start map[string]map[int32]kgo.Offset) *kgo.Client {
	t.Helper()
	settings, err := NewSettings(cluster.ListenAddrs(), nil)
	if err != nil {
		t.Fatal(err)
	}
	client, err := settings.With(virtual.ClientOptions()...).Open(kgo.ConsumePartitions(start))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "first"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := client.PollFetches(ctx).Err(); err != nil {
		t.Fatal(err)
	}
	return client
}

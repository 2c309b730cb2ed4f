package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// filled gives a proxy to a broker with a topic that has ten records, and a client of the topic behind the proxy.
func filled(t *testing.T) (*Proxy, *kgo.Client) {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	p := Start(t, cluster.ListenAddrs()[0])
	client, err := kgo.NewClient(kgo.SeedBrokers(p.Addr()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"in": {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	for i := range 10 {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return p, client
}

// read polls until all records are there, and returns how long that took.
func read(t *testing.T, client *kgo.Client) time.Duration {
	t.Helper()
	ctx, began := wait.Context(t), time.Now()
	for n := 0; n < 10; {
		if ctx.Err() != nil {
			t.Fatalf("%d records came", n)
		}
		n += client.PollFetches(ctx).NumRecords()
	}
	return time.Since(began)
}

func TestAnswersToAFetchComeLate(t *testing.T) {
	const late = 300 * time.Millisecond
	for name, d := range map[string]Delivery{"delayed": {Delay: late}, "at a low rate": {Rate: 500}, "above the quota": {Quota: late}} {
		t.Run(name, func(t *testing.T) {
			p, client := filled(t)
			p.Deliver(kmsg.Fetch, d)
			if took := read(t, client); took < late {
				t.Errorf("the records came after %v", took)
			}
		})
	}
}

func TestTheClientReadsOnAfterACut(t *testing.T) {
	p, client := filled(t)
	p.Deliver(kmsg.Fetch, Delivery{Cut: true, Times: 2})
	read(t, client)
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.delivery[kmsg.Fetch].answers; n != 2 {
		t.Errorf("%d answers were cut", n)
	}
}

func TestAnAnswerIsCutInTheMiddle(t *testing.T) {
	p, client := filled(t)
	p.Deliver(kmsg.ListGroups, Delivery{Cut: true})
	_, err := client.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrListGroupsRequest())
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the request ended with %v", err)
	}
}

func TestCloseEndsAnAnswerThatIsHeldBack(t *testing.T) {
	p, client := filled(t)
	p.Deliver(kmsg.ListGroups, Delivery{Delay: time.Hour})
	ended := make(chan error, 1)
	go func() {
		_, err := client.SeedBrokers()[0].Request(context.Background(), kmsg.NewPtrListGroupsRequest())
		ended <- err
	}()
	wait.Until(t, "an answer that is held back", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.delivery[kmsg.ListGroups].answers > 0
	})
	p.Close()
	if err := wait.Receive(t, "the end of the request", ended); err == nil {
		t.Error("there was an answer")
	}
}

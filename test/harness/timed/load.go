package timed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/router"
)

const (
	// A case is due between shortest and longest after its beginning. A window ends at the next multiple of windowSize after that.
	shortest, longest = 350 * time.Millisecond, 1500 * time.Millisecond
	windowSize        = 500 * time.Millisecond
	// headroom is the least time that the load leaves Kafka to acknowledge a record before its case is due.
	headroom = Margin + 20*time.Millisecond

	sensors     = 3
	unpaidOneIn = 5
	// mostExtraRounds ends a load whose records Kafka never acknowledges in time. So many take more than a minute.
	mostExtraRounds = 100
)

// clockErrors are those of the producers. Kafka 4 refuses a timestamp that is an hour ahead. Kafka also
// forgets a producer whose last timestamp is a day old, and then stores a repeated write twice.
var clockErrors = [10]time.Duration{50 * time.Minute, -12 * time.Hour}

// Load writes the records of cases on time, whatever happens to the workers. One goroutine at a time may call Begin and Finish.
type Load struct {
	Checker
	client  *kgo.Client
	prefix  string
	topics  map[string]int32
	random  *rand.Rand
	begun   int
	writing sync.WaitGroup
}

// NewLoad returns a load for the topics of [Topics]. The client must have the manual partitioner.
func NewLoad(client *kgo.Client, prefix string, partitions int32, seed uint64) *Load {
	return &Load{client: client, prefix: prefix, topics: Topics(prefix, partitions), random: rand.New(rand.NewPCG(seed, 0x713ed))}
}

// Begin begins a case of the next application, and returns at once.
func (l *Load) Begin(ctx context.Context) {
	a, round := applications[l.begun%len(applications)], l.begun/len(applications)
	l.begun++
	span := shortest + time.Duration(l.random.Int64N(int64(longest-shortest)))
	id, due, topics := fmt.Sprint("o", l.begun), time.Now().Add(span), a.topics
	switch {
	case a.windows:
		id, due = fmt.Sprint("s", l.random.IntN(sensors)), due.Truncate(windowSize).Add(windowSize)
	case round%unpaidOneIn == 1:
		topics = topics[:1]
	}
	c := Case{Function: a.function, ID: id, Due: due.UnixMilli()}
	l.write(ctx, a, c, topics[0], 0)
	for _, topic := range topics[1:] {
		l.write(ctx, a, c, topic, time.Duration(l.random.Int64N(int64(span-headroom))))
	}
}

// write produces one record of a case after a delay, and tells the checker when Kafka has acknowledged it.
func (l *Load) write(ctx context.Context, a application, c Case, topic string, delay time.Duration) {
	e, key := Event{Case: c, Number: l.expect(c), For: a.reader(topic)}, c.ID
	if e.For == till {
		key = fmt.Sprint("p", e.Number)
	}
	r := &kgo.Record{Topic: l.prefix + topic, Key: []byte(key), Timestamp: time.Now().Add(delay + clockErrors[l.random.IntN(len(clockErrors))])}
	r.Partition = router.Partition(key, l.topics[r.Topic])
	if topic == Scattered {
		r.Partition = l.random.Int32N(l.topics[r.Topic])
	}
	l.writing.Go(func() {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
		var err error
		if r.Value, err = Events.Encode(e); err == nil {
			err = l.client.ProduceSync(ctx, r).FirstErr()
		}
		l.acknowledge(e.Number, fmt.Sprintf("%s/%d at offset %d", r.Topic, r.Partition, r.Offset), time.Now(), err)
	})
}

// Finish waits until all records are written. If absent brokers or a busy machine have made too many of them late, it adds cases.
func (l *Load) Finish(ctx context.Context) {
	l.writing.Wait()
	for round := 0; round < mostExtraRounds && ctx.Err() == nil && len(l.Check().Unproven) > 0; round++ {
		for range applications {
			l.Begin(ctx)
		}
		l.writing.Wait()
	}
}

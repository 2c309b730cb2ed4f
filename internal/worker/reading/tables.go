package reading

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// If the application has tables, the readers of its other topics wait between polling and decoding until the tables are loaded. Their clients keep what they have
// fetched. So tables need readers of their own. Package horizon finds out when a load ends.

// NoticeableLoad is from when on the wait for a table is shown. Shorter waits follow each fetch, and would look like one that never ends.
const NoticeableLoad = 250 * time.Millisecond

// Tables returns the names of the sources whose topics have first: true.
func Tables(m *module.Module) (names []string) {
	for i := range m.Ingresses {
		in := &m.Ingresses[i]
		for j := range in.Topics {
			if in.Topics[j].First {
				names = append(names, in.SourceName(in.Topics[j].Topic))
			}
		}
	}
	return names
}

// MayHaveRows reports whether the load of a table waits for a source.
func (rs *Readers) MayHaveRows(f *Feed) bool {
	return f.reader.cluster.ofTables || f.IsMailbox() && len(rs.tables) > 0
}

// mayBeRow reports whether a message of the mailbox may be a row of one of the tables. A record
// lacks its origin if a release without origins has written it to the mailbox, or if its names are very long.
func mayBeRow(e protocol.Envelope, tables []string) bool {
	if len(tables) == 0 {
		return false
	}
	if _, origin := task.CutOrigin(e.Invocation); origin != nil {
		return slices.Contains(tables, origin.Topic)
	}
	caller, _, _ := protocol.ParseInvocation(e.Invocation)
	return caller == nil
}

// clusterFor returns the cluster whose reader gets an ingress topic. Tables have a copy of their cluster, and so another reader.
func (rs *Readers) clusterFor(topic string) *Cluster {
	c := rs.ClusterOf(topic)
	if !slices.Contains(rs.tables, topic) {
		return c
	}
	if c.forTables == nil {
		c.forTables = &Cluster{Settings: c.Settings, SourceName: c.SourceName, TopicName: c.TopicName, ofTables: true}
	}
	return c.forTables
}

// awaitTables waits until the tables are loaded that were in Kafka before the polled records. It reports false if the reader ends first. One load serves for all
// records that a partition had at the time of the fetch, so a backlog does not wait again with each poll.
func (r *reader) awaitTables(ctx context.Context, fetches kgo.Fetches) bool {
	needed, ends := false, map[*Feed]int64{}
	var written time.Time
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 {
			f := r.feed(module.TopicPartition{Topic: r.cluster.SourceName(p.Topic), Partition: p.Partition})
			needed, ends[f] = needed || p.Records[len(p.Records)-1].Offset >= f.cleared, p.HighWatermark
			if at := p.Records[len(p.Records)-1].Timestamp; at.After(written) {
				written = at
			}
		}
	})
	if !needed {
		return true
	}
	ended := make(chan struct{})
	r.loadBegan.Store(new(time.Now()))
	defer r.loadBegan.Store(nil)
	r.readers.Post(func() {
		if !r.replaced {
			r.readers.LoadTables(ended, written)
		}
	})
	select {
	case <-ended:
	case <-ctx.Done():
		return false
	}
	for f, end := range ends {
		f.cleared = end
	}
	return true
}

func (r *reader) waitsForTables() bool {
	began := r.loadBegan.Load()
	return began != nil && time.Since(*began) >= NoticeableLoad
}

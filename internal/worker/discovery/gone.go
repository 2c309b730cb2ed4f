package discovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
)

// errDeleted is the end of the error for an ingress topic that the cluster does not know.
var errDeleted = errors.New("does not exist: if it was deleted, take it out of the module or write a topic of another name there, and run statefun-kafka reload")

// GoneTopics finds the ingress topics that were deleted, or created again, while the worker reads them. The partitions are then taken over again without those
// topics. To end only their reading would not be enough: the group takes no offset of such a topic, so every transaction would fail.
//
// Any goroutine may call Check and Gone, which implement takeover.Topics. The rest is the loop's.
type GoneTopics struct {
	ds       *Discoveries
	why      sync.Map             // the error of each topic that is gone, by the name of its sources
	suspects map[string]time.Time // since when a topic is unknown, or another one
}

// Gone returns why a topic is not read, or nil.
func (g *GoneTopics) Gone(name string) error {
	why, _ := g.why.Load(name)
	err, _ := why.(error)
	return err
}

// Check asks for topics that are all on one cluster, and returns when the loop has acted on the answer.
func (g *GoneTopics) Check(ctx context.Context, all *sources.Sources, names []string) error {
	if len(names) == 0 {
		return nil
	}
	found, err := compareTopics(ctx, all, names)
	if err != nil {
		return err
	}
	return g.ds.Loop.Ask(ctx, func() { g.note(found) })
}

// compareTopics returns what has become of each topic, which is nil if it is the same as before. A topic for which the cluster does not tell is left out.
func compareTopics(ctx context.Context, all *sources.Sources, names []string) (map[string]error, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.Timeout)
	defer cancel()
	request, readAs := kmsg.NewPtrMetadataRequest(), map[string][]string{}
	for _, name := range names {
		_, topic := all.ClusterOf(name)
		if readAs[topic] == nil {
			request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
		}
		readAs[topic] = append(readAs[topic], name)
	}
	at, _ := all.ClusterOf(names[0])
	answer, err := request.RequestWith(ctx, at.Requests)
	if err != nil {
		return nil, fmt.Errorf("read the ids of the topics: %w", err)
	}
	found := map[string]error{}
	for _, t := range answer.Topics {
		if t.Topic == nil {
			continue
		}
		for _, name := range readAs[*t.Topic] {
			switch t.ErrorCode {
			case 0:
				found[name] = all.CheckTopicID(name, t.TopicID)
			case kerr.UnknownTopicOrPartition.Code:
				found[name] = fmt.Errorf("topic %s %w", name, errDeleted)
			}
		}
	}
	return found, nil
}

// note stops the topics that are gone, and resumes those that are back, as when a broker with old metadata had answered.
func (g *GoneTopics) note(found map[string]error) {
	retake := false
	for _, name := range slices.Sorted(maps.Keys(found)) {
		err := found[name]
		switch {
		case !g.ds.Sources().Has(name):
		case err == nil:
			g.resume(name)
		default:
			retake = g.stop(name, err) || retake
		}
	}
	if retake {
		g.ds.Loop.Retake()
	}
}

// stop reports whether it has stopped a topic that was read until now. A topic that is merely unknown gets the time that brokers need to learn of a new one.
func (g *GoneTopics) stop(name string, err error) bool {
	now := g.ds.Loop.Step().Now
	if g.suspects[name].IsZero() {
		g.suspects[name] = now
	}
	if errors.Is(err, errDeleted) && now.Sub(g.suspects[name]) < g.ds.TopicsAppear {
		return false
	}
	g.ds.Stops.Stop(health.Topic(name), err, now)
	_, before := g.why.Swap(name, err)
	return !before
}

func (g *GoneTopics) resume(name string) {
	delete(g.suspects, name)
	if _, was := g.why.LoadAndDelete(name); was {
		g.ds.Stops.Resume(health.Topic(name))
		g.ds.Extend()
	}
}

// LookAgain has the suspects checked when they are due, and forgets those that a reload has taken out of the module.
func (g *GoneTopics) LookAgain() {
	for name := range g.suspects {
		if !g.ds.Sources().Has(name) {
			g.ds.Stops.Forget(health.Topic(name))
			g.resume(name)
		} else if g.ds.Stops.Due(health.Topic(name), g.ds.Loop.Step().Now) {
			g.ds.LookSoon()
		}
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// troubledFleet is one monitored worker, with a server of functions that a scenario can make misbehave.
type troubledFleet struct {
	*monitoredFleet
	*troubled
}

// endpointText is the endpoint of a troubledFleet in module.yaml.
const endpointText = `kind: io.statefun.endpoints.v2/http
spec:
  functions: FUNCTION
  urlPathTemplate: URL
  maxNumBatchRequests: 1000
SETTINGS---
`

// newTroubledFleet starts the functions and one worker. The lines in settings are added to the target's endpoint, and the documents in more to the module.
func (l *lab) newTroubledFleet(ctx context.Context, s system, j job, sleep time.Duration, settings, more string) (_ *troubledFleet, err error) {
	j.partitions = partitions
	s.Remote = false // its functions are here
	r, err := l.newRun(ctx, s, j)
	if err != nil {
		return nil, err
	}
	f := &fleet{run: r}
	troubled, err := newTroubled(r.out, sleep)
	if err != nil {
		return nil, errors.Join(err, f.end())
	}
	_, tail, _ := strings.Cut(moduleText, "---\n") // the ingress and the egress
	one := strings.NewReplacer("FUNCTION", j.target, "SETTINGS", settings).Replace(endpointText)
	text := strings.NewReplacer("BROKERS", l.brokers, "APP", r.name, "IN", j.in, "TARGET", j.target, "PROPERTIES", "", "URL", troubled.url()).Replace(one + more + tail)
	f.module = filepath.Join(r.dir, "module.yaml")
	if err := os.WriteFile(f.module, []byte(text), 0o644); err != nil {
		return nil, errors.Join(err, f.end())
	}
	if err := f.enlist(1); err != nil {
		return nil, errors.Join(err, f.end())
	}
	m, err := startMonitor(ctx, f)
	if err != nil {
		return nil, err
	}
	return &troubledFleet{m, troubled}, nil
}

// end stops everything; it may be called after finish or without it.
func (w *troubledFleet) end() error {
	err := w.monitoredFleet.end()
	w.down()
	return err
}

// phases splits the latencies into those before, during and after the trouble, by the time at which each input was due. Times count from
// the first input, and inputs that were due before from are left out.
func (m *monitoredFleet) phases(inputs, perSecond int, from, before, during time.Duration) {
	var parts [3][]time.Duration
	for seq := range inputs {
		due := time.Duration(seq) * time.Second / time.Duration(perSecond)
		part := 2
		switch {
		case due < before:
			part = 0
		case due < before+during:
			part = 1
		}
		edge := due < before && due > before-time.Second // these inputs are in flight when the trouble begins
		if took := m.reader.latency[seq]; took > 0 && due > from && !edge {
			parts[part] = append(parts[part], took)
		}
	}
	p := &m.pressure
	p.Before, p.During, p.After = newSpread(parts[0]), newSpread(parts[1]), newSpread(parts[2])
}

// count returns the number of committed records in a topic.
func (l *lab) count(ctx context.Context, topic string) (n int, err error) {
	ends, err := l.admin.ListCommittedOffsets(ctx, topic)
	if err != nil {
		return 0, fmt.Errorf("look at the end of %s: %w", topic, err)
	}
	var client *kgo.Client
	if client, err = kgo.NewClient(kgo.SeedBrokers(l.brokers), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()); err != nil {
		return 0, fmt.Errorf("open a reader: %w", err)
	}
	defer client.Close()
	for left := ends[topic]; len(left) > 0; {
		for p, end := range left { // of partitions that have none, or only their markers left
			if end.Offset == 0 {
				delete(left, p)
			}
		}
		if len(left) == 0 {
			break
		}
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				n++
			}
			if end, open := left[r.Partition]; open && r.Offset+1 >= end.Offset {
				delete(left, r.Partition)
			}
		})
		if ctx.Err() != nil {
			return n, ctx.Err()
		}
	}
	return n, nil
}

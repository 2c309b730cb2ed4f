package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
)

const (
	// otherClusterLook is the longest pause between two requests for another cluster's topics, which also show whether the cluster is reachable.
	otherClusterLook = 5 * time.Second
	// otherClusterRetry is the pause before an unreachable cluster is asked again.
	otherClusterRetry = time.Second
)

// Dedicated is an ingress with a reader of its own, usually because it is on another cluster. The application has no topics and no group there: the read
// positions are only in the changelog, and a take-over ignores the ingress. Its sources are added by a Discovery once the partitions run and the cluster
// answers, so nothing else waits for that cluster:
//
//	look     a goroutine lists the topics and partitions, for as long as the worker runs
//	grow     a discovery compares start positions or progress rows with the topics, and puts the rows into the next transaction
//	read     the ingress's own client starts once these rows are committed
//
// An ingress on the application's cluster that shares a topic with an earlier ingress is dedicated too. It needs no such goroutine: its sources are taken over and
// discovered with the ordinary ones. Only the loop touches the fields.
type Dedicated struct {
	*sources.Separate
	started bool            // the ingress has been read, or the worker has gone to work without it
	away    error           // why the cluster or one of its topics is unavailable, or nil
	stalled error           // why a discovery cannot start its sources, or nil
	logged  error           // the last logged of these two errors, or nil
	warned  map[string]bool // topics that warnOfLarge has logged
}

// NewDedicated returns a dedicated ingress. One on another cluster waits until that cluster has answered.
func NewDedicated(s *sources.Separate) *Dedicated {
	in := &Dedicated{Separate: s, warned: map[string]bool{}}
	if s.OfOtherCluster() {
		in.away, in.logged = errNotReached, errNotReached
	}
	return in
}

// Away reports whether the ingress's cluster, or one of its topics, is unavailable.
func (s *Dedicated) Away() bool { return s.away != nil }

// errNotReached is why a cluster is not read before the first check of that cluster has ended.
var errNotReached = errors.New("not reached yet")

// WatchOther lists the topics of an ingress on another cluster again and again, until ctx is done. It needs a goroutine of its own.
func (ds *Discoveries) WatchOther(ctx context.Context, s *Dedicated, every time.Duration) {
	for ctx.Err() == nil && s.OfOtherCluster() {
		err := ds.lookAtOther(ctx, s)
		if ctx.Err() != nil {
			return
		}
		ds.Loop.Post(func() { ds.looked(s, err) })
		wait := min(every, otherClusterLook)
		if err != nil {
			wait = min(every, otherClusterRetry)
		}
		if !backoff.Sleep(ctx, wait) {
			return
		}
	}
}

// lookAtOther is lookAtOwn for an ingress on another cluster.
func (ds *Discoveries) lookAtOther(ctx context.Context, s *Dedicated) error {
	if err := s.Look(ctx); err != nil {
		return err
	}
	var names []string
	for _, t := range s.Topics() {
		names = append(names, t.Name)
	}
	return ds.GoneTopics.Check(ctx, ds.Sources(), names)
}

// looked handles the result of one check by WatchOther. An error makes only this ingress wait.
func (ds *Discoveries) looked(s *Dedicated, err error) {
	s.away = err
	ds.reportWait(s)
	ds.warnOfLarge(s)
	ds.Extend()
}

// warnOfLarge warns once for each topic that allows larger records than the application's topics, whose limits were chosen without asking other clusters.
func (ds *Discoveries) warnOfLarge(s *Dedicated) {
	most := int64(ds.Sizes.RecordBytes())
	for _, t := range s.Topics() {
		if needed := t.Largest + topics.EnvelopeBytes; t.Largest > 0 && needed > most && !s.warned[t.Name] {
			s.warned[t.Name] = true
			ds.Log.Warn("topic of another cluster allows larger records than the application's topics: "+
				"one that does not fit there compressed is an invalid record: raise max.message.bytes of the application's topics and restart",
				"topic", t.Name, "its_max_message_bytes", t.Largest, "changelog", ds.Topics.Changelog,
				"dead_letter_topic", ds.Topics.DeadLetter, "max_message_bytes", most, "needed", needed)
		}
	}
}

// stalled records why a discovery cannot start the ingress's sources, or nil. A cluster that lists its topics may still refuse other requests.
func (ds *Discoveries) stalled(s *Dedicated, err error) {
	s.stalled = err
	ds.reportWait(s)
}

// waits returns why the ingress cannot be read, or nil.
func (s *Dedicated) waits() error { return cmp.Or(s.away, s.stalled) }

// reportWait lets the log, the metric and readiness say whether an ingress waits for its cluster.
func (ds *Discoveries) reportWait(s *Dedicated) {
	name, err, waits := s.Ingress.ID.String(), s.waits(), 0.0
	switch {
	case err != nil && (s.logged == nil || s.logged.Error() != err.Error()):
		ds.Log.Warn("ingress waits for its cluster", "ingress", name, "brokers", s.Ingress.OtherCluster, "error", err)
	case err == nil && s.logged != nil:
		ds.Log.Info("ingress has its cluster", "ingress", name, "brokers", s.Ingress.OtherCluster)
	}
	s.logged = err
	if err != nil {
		waits = 1
		s.started = s.started || !errors.Is(err, errNotReached)
	}
	ds.Waiting.WithLabelValues(name).Set(waits)
	ds.Loop.UpdateReadiness()
}

// NotReady returns the reason for unreadiness if an ingress waits for its cluster, and otherwise "".
func (ds *Discoveries) NotReady() string {
	for _, s := range ds.Dedicated {
		if err := s.waits(); err != nil {
			return fmt.Sprintf("ingress %s waits for its cluster %s, the rest is at work: %v", s.Ingress.ID, strings.Join(s.Ingress.OtherCluster, ","), err)
		}
	}
	return ""
}

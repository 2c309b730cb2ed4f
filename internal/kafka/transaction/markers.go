package transaction

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// This file makes sure that the markers of a producer's commit are written before the producer begins again. Finisher says why.

const (
	// markersPatience is how long a marker may be missing, or a leader may refuse to tell, before the producer suspects more than a delay.
	markersPatience = time.Second
	// answerPatience is how long a producer waits for a slow leader or coordinator. After that, another
	// transactional id lets the work go on that does not need this broker.
	answerPatience = 30 * time.Second
	// deniedFor is how long a topic is not asked about after the brokers have refused to describe its producers. They log each refusal.
	deniedFor = 10 * time.Second
	// checkDelay is the least time between a commit and the first look at its markers, if no transaction follows sooner.
	checkDelay = 20 * time.Millisecond
	// offsetsCheckDelay is how long an id must be unused before the marker of the group's offsets is looked at.
	offsetsCheckDelay = time.Second
)

// lastRecords has the last record of each partition of a topic that was produced since the last flush.
type lastRecords []*kgo.Record

func (l *lastRecords) put(r *kgo.Record) {
	if missing := int(r.Partition) + 1 - len(*l); missing > 0 {
		*l = append(*l, make(lastRecords, missing)...)
	}
	if r.Partition >= 0 {
		(*l)[r.Partition] = r
	}
}

// noteWritten moves the last records into the producer's scope. Their offsets may be read only after a flush: until then the client owns them.
func (p *Producer) noteWritten(flushed bool) {
	for topic, records := range p.produced {
		if p.first {
			p.Finisher.written.Store(topic, true)
		}
		for partition, r := range *records {
			if r == nil {
				continue
			}
			at := module.TopicPartition{Topic: topic, Partition: int32(partition)}
			last := p.scope.written[at]
			if flushed {
				last = max(last, r.Offset)
			}
			p.scope.written[at] = last
		}
		clear(*records)
		*records = (*records)[:0]
	}
}

var errEpochsUsedUp = errors.New("the epochs of the producer id are used up")

// AwaitMarkers returns nil when the producer may begin again after a commit, because the markers behind its records are written. After an
// error, the producer must be closed, and its id opened again. AwaitMarkers asks the leaders that have acknowledged the records.
func (p *Producer) AwaitMarkers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answerPatience)
	defer cancel()
	if errors.Is(p.Finisher.checkDescribed(ctx), cluster.ErrHidden) {
		return nil
	}
	for tries, began := 1, time.Now(); ; tries++ {
		err := p.lookAtRecords(ctx)
		overdue := time.Since(began) > markersPatience
		if overdue && (errors.Is(err, errNoMarker) || errors.Is(err, cluster.ErrNotStable)) {
			err = p.Finisher.lookAtRest(ctx, p.lookAtRecords, p.ID)
		}
		if err == nil {
			break
		}
		pause := max(backoff.After(tries, 500*time.Microsecond, 100*time.Millisecond), time.Since(began)/16)
		if overdue && !isDelay(err) || !backoff.Sleep(ctx, pause) {
			return err
		}
	}
	clear(p.scope.written)
	if p.scope.epoch > lastEpoch {
		return errEpochsUsedUp
	}
	return nil
}

// errNoMarker is a leader's word that the transaction is open, unlike an error that leaves this unknown.
var errNoMarker = errors.New("has no marker yet")

// isDelay reports whether an error only says that a broker has not done its part yet. A new producer would wait for the same broker.
func isDelay(err error) bool {
	return dial.TimedOut(err) || isBusy(err)
}

// unconfirmed returns the partitions on which the marker of the last commit is still to be looked for.
func (p *Producer) unconfirmed() []cluster.Log {
	logs := make([]cluster.Log, 0, len(p.scope.written))
	for at, last := range p.scope.written {
		if when, is := p.Finisher.denied.Load(at.Topic); !is || time.Since(when.(time.Time)) > deniedFor {
			leader, epoch, _ := p.client.PartitionLeader(at.Topic, at.Partition) // a leader that is wrong or missing gives no answer
			logs = append(logs, cluster.Log{TopicPartition: at, Leader: leader, LeaderEpoch: epoch, Below: last + 1})
		}
	}
	return logs
}

// lookAtRecords returns nil if the leaders say that the markers behind the producer's records are written.
func (p *Producer) lookAtRecords(ctx context.Context) error {
	found := p.leaders.OpenBelow(ctx, p.unconfirmed())
	p.Finisher.noteDenied(found.Denied)
	if kerr.IsRetriable(found.Err()) { // the leader has probably moved
		p.client.ForceMetadataRefresh()
	}
	return cmp.Or(p.stillOpen(found), found.Err())
}

// lookAtOffsets returns nil if the marker behind the group's offsets is written, and so are all that AwaitMarkers has not confirmed.
func (p *Producer) lookAtOffsets(ctx context.Context) error {
	found := p.Finisher.search(ctx, p.scope)
	if found.offsetsPending {
		return fmt.Errorf("group %s %w", p.Group, errNoMarker)
	}
	return cmp.Or(p.stillOpen(found.Open), found.err)
}

// stillOpen returns errNoMarker if a search has found an open transaction of the producer.
func (p *Producer) stillOpen(found cluster.Open) error {
	if open := found.Of(p.scope.producer); len(open) > 0 {
		return fmt.Errorf("topic %s partition %d %w", open[0].Topic, open[0].Partition, errNoMarker)
	}
	return nil
}

// lookAtRest repeats a look that has missed a marker, once the coordinators have nothing more to
// write for the ids. Until then the marker may only be late, and the error is errChanged.
func (f *Finisher) lookAtRest(ctx context.Context, look func(context.Context) error, ids ...string) error {
	for _, id := range ids {
		if s, err := f.status(ctx, id); err != nil || !s.Ended() {
			return cmp.Or(err, errChanged)
		}
	}
	return look(ctx)
}

func (f *Finisher) noteDenied(topics []string) {
	for _, topic := range topics {
		if _, told := f.denied.Swap(topic, time.Now()); !told {
			f.log.Warn("the brokers refuse to describe the producers of a topic, so a transaction marker that Kafka leaves out there is not noticed: "+
				"allow Read on the topic", "topic", topic)
		}
	}
}

// markerCheck looks for the markers of each commit of a producer in the background, while the worker's other id runs the next transaction. Nobody
// else may use the producer between begin and the return of await.
//
// A wake-up of the process is dear, and so is a new goroutine, which has to grow its stack. So one goroutine makes all checks, and
// in a busy worker neither timer ever fires. Whoever stops a timer in time decides what becomes of its look.
type markerCheck struct {
	records, offsets *time.Timer   // until the look at the markers of each
	now              chan struct{} // takes the place of records
	wanted           chan struct{} // ends the wait for a shared look, because the next transaction wants the id
	passed           chan struct{} // gets one for each look that finds all markers; closed when the goroutine has ended
	cancel           context.CancelFunc
	unused           context.Context    // of the look at the offsets
	use              context.CancelFunc // ends that look, because the next transaction wants the id
	begun            bool
}

func newMarkerCheck(p *Producer) *markerCheck {
	ctx, cancel := context.WithCancel(p.client.Context())
	c := &markerCheck{
		records: stoppedTimer(), offsets: stoppedTimer(), cancel: cancel,
		now: make(chan struct{}, 1), wanted: make(chan struct{}, 1), passed: make(chan struct{}, 2),
	}
	go c.run(ctx, p) // markerCheck.close waits for it
	return c
}

func stoppedTimer() *time.Timer {
	timer := time.NewTimer(time.Hour)
	timer.Stop()
	return timer
}

// run ends with the first look that fails.
func (c *markerCheck) run(ctx context.Context, p *Producer) {
	defer close(c.passed)
	for c.look(ctx, p) == nil {
		c.passed <- struct{}{}
	}
	if ctx.Err() == nil {
		p.Finisher.abandon(p.ID) // the worker may stay idle, while readers wait for the marker
	}
}

// look waits until a look is due, and makes it.
//
// The offsets are looked at only if the id stays unused, which saves requests for each transaction. While the partition of the offsets has no
// leader, no transaction gets through, so the id does stay unused. If that is over sooner, a later abort can take the offsets of this commit with it.
// No result changes by that, because the positions in the changelog count.
func (c *markerCheck) look(ctx context.Context, p *Producer) error {
	asking, untilOffsets := ctx, offsetsCheckDelay
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-c.offsets.C:
		return p.checkOffsetsMarker(c.unused)
	case <-c.records.C:
		began := time.Now()
		bounded, cancel := context.WithTimeout(ctx, answerPatience) // for both ways of asking together
		defer cancel()
		c.share(bounded, p)
		asking, untilOffsets = bounded, offsetsCheckDelay-min(time.Since(began), sharePatience)
	case <-c.now:
	}
	c.unused, c.use = context.WithCancel(ctx)
	defer c.offsets.Reset(untilOffsets)
	return p.AwaitMarkers(asking)
}

// checkOffsetsMarker asks until it has an answer, or the id is used again. It fails only if the marker is missing.
func (p *Producer) checkOffsetsMarker(unused context.Context) error {
	if errors.Is(p.Finisher.checkDescribed(unused), cluster.ErrHidden) {
		return nil
	}
	for tries := 1; ; tries++ {
		err := p.lookAtOffsets(unused)
		if errors.Is(err, errNoMarker) { // pending offsets can also be those of the worker's other id
			err = p.Finisher.lookAtRest(unused, p.lookAtOffsets, p.Finisher.ownIDs(true)...)
		}
		if err == nil || errors.Is(err, errNoMarker) {
			return err
		}
		if !backoff.Sleep(unused, backoff.After(tries, offsetsCheckDelay/2, 4*offsetsCheckDelay)) {
			return nil
		}
	}
}

// begin follows a commit. Its markers take about as long again as its EndTxn took, and a look that
// comes too early is repeated until they are written.
func (c *markerCheck) begin(endTook time.Duration) {
	c.begun = true
	select {
	case <-c.wanted: // the last look did not wait
	default:
	}
	c.records.Reset(min(checkDelay+3*endTook, markersPatience))
}

// hurry starts the look at the last commit, unless it has started.
func (c *markerCheck) hurry() {
	if c.records.Stop() {
		c.now <- struct{}{}
	}
}

// await reports whether the producer may begin again. If not, the check must be closed.
func (c *markerCheck) await(ctx context.Context) bool {
	if !c.begun {
		return true
	}
	c.begun = false
	c.hurry()
	c.wanted <- struct{}{} // begin has made room
	if !c.awaitLook(ctx) {
		return false
	}
	c.use()
	return c.offsets.Stop() || c.awaitLook(ctx)
}

func (c *markerCheck) awaitLook(ctx context.Context) (passed bool) {
	select {
	case _, passed = <-c.passed:
	case <-ctx.Done():
	}
	return passed
}

// close gives up the check, and waits for its goroutine. Whoever takes the id next looks again.
func (c *markerCheck) close() {
	c.cancel()
	c.begun = false
	for running := true; running; {
		_, running = <-c.passed
	}
}

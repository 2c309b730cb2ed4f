package router

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/eventtime"
)

const (
	// HoldFor is how long a cut waits for a partition whose messages are held, and which is about to get them directly.
	// Without it a busy worker's cuts would come first each time, and every message would go through the topic.
	HoldFor = 20 * time.Millisecond

	// retryEnds is the pause before the ends of the mailbox are asked for again.
	retryEnds = 500 * time.Millisecond
)

// SenderConfig is what a worker gives its Sender.
type SenderConfig struct {
	Topic      string
	Partitions int32
	// Collect adds a record of a partition to the next transaction.
	Collect func(from int32, r *kgo.Record)
	// HeldBack reports whether records for the topic wait in a partition of this worker. Messages that went straight into a task would
	// overtake them.
	HeldBack func() bool
	// Ends asks the cluster for the ends of partitions of the topic.
	Ends  func(ctx context.Context, topic string, partitions []int32) (map[int32]int64, error)
	Post  func(f func()) // runs f on the worker's loop
	Spawn func(f func()) // runs f on a goroutine that the worker waits for

	Written prometheus.Counter // messages that went to the topic
	Left    prometheus.Counter // changes to the direct way that a cut has ended
	Log     *slog.Logger
	Retries retried.Reporter
}

// A Sender takes messages from one partition of the application to another.
//
// There are two ways. The mailbox topic has a partition for each partition of the application; a message that is written
// there is read by whoever owns that partition. Where that is the same worker, the message can go straight into the task
// instead, which saves the way through Kafka.
//
// Order: what one partition sends to another arrives in the order in which it was sent, whoever owns them. So a message
// may go straight into a task only when everything that was written to its mailbox before has been read. That is what the
// Sender waits for when it changes from one way to the other.
//
// Only the worker's loop touches it.
type Sender struct {
	SenderConfig
	receivers map[int32]*receiver
	switches  uint64 // that have begun
	stopping  bool
	sorted    func(protocol.Envelope) bool // see Sort; nil: no message is
	sortable  func(protocol.Envelope) bool

	// The records of a backlog come in runs with one time, which share their headers.
	lastTime    int64
	lastHeaders []kgo.RecordHeader
}

// receiver is a partition that runs on this worker, and how messages of its other partitions travel there.
type receiver struct {
	way    way
	task   *task.Task
	source *task.Source // the partition's mailbox

	// While it is switching.
	since    time.Time
	number   uint64 // tells this switch from earlier ones
	end      int64  // of the mailbox, to be read before held messages are delivered
	endKnown bool
	held     []sent
}

// sent is a message with the partition that has sent it.
type sent struct {
	from int32
	protocol.Envelope
	delayed bool
	timed   bool      // the timestamp of its record will not do as its time
	at      time.Time // that timestamp. The commit may come much later
}

type way uint8

const (
	// byTopic: through the mailbox topic, as to another worker's partition. So it is after any take-over, because the
	// sender's previous owner may have written messages there that are not read yet, and a direct one would overtake them.
	byTopic way = iota
	// switching: nothing more is written to the topic; what is sent is held until all that may lie there is read.
	switching
	// direct: straight into the task.
	direct
)

// NewSender returns a Sender of a worker on which no partition runs yet.
func NewSender(n SenderConfig) *Sender {
	return &Sender{SenderConfig: n, receivers: map[int32]*receiver{}}
}

// Sort lets the messages that their receivers sort by time always go through the topic, also within a
// partition: they wait there as unfinished records. So do delayed messages for another partition.
//
// An earlier module may have sorted the sortable messages. So within a partition too, these go straight
// into the task only when the topic is read. Reset must be called when the result of sorted changes.
func (s *Sender) Sort(sorted, sortable func(protocol.Envelope) bool) {
	s.sorted, s.sortable = sorted, sortable
}

// Open says that a partition runs from now on.
func (s *Sender) Open(partition int32, t *task.Task, mailbox *task.Source) {
	s.receivers[partition] = &receiver{task: t, source: mailbox}
}

// Close says that a partition does not run any more. What is held for it goes to the topic.
func (s *Sender) Close(partition int32) {
	if r := s.receivers[partition]; r != nil {
		s.writeHeld(partition, r)
		delete(s.receivers, partition)
	}
}

// Drop is Close for a partition that is lost: what is held for it is dropped, since it is not committed.
func (s *Sender) Drop(partition int32) { delete(s.receivers, partition) }

// Send lets a message of one partition travel, and reports whether it goes through the topic. Within one partition it
// goes straight into the task, except as Sort says.
func (s *Sender) Send(from int32, e protocol.Envelope, now time.Time) (byTopic bool) {
	byTopic, _ = s.send(sent{from: from, Envelope: e}, now)
	return byTopic
}

// SendDelayed is Send for a delayed message whose time has come. See IsDelayed. It reports whether
// the message is now the last one in its queue, which a held or displaced message is not.
func (s *Sender) SendDelayed(from int32, e protocol.Envelope, now time.Time) (isLast bool) {
	_, isLast = s.send(sent{from: from, Envelope: e, delayed: true}, now)
	return isLast
}

func (s *Sender) send(e sent, now time.Time) (byTopic, isLast bool) {
	to := Partition(e.Target.ID, s.Partitions)
	e.at, e.timed = now, e.Time != 0 && now.UnixMilli()-e.Time > eventtime.Precision
	r := s.receivers[to] // none to a partition that is being revoked or restored: it takes nothing in
	if s.sorted != nil && (e.delayed && to != e.from || !e.delayed && s.sorted(e.Envelope)) {
		r, e.timed = nil, e.Time != 0
	}
	switch {
	case r != nil && (r.way == direct || to == e.from && (s.sortable == nil || e.delayed || !s.sortable(e.Envelope))):
		isLast = !r.task.Deliver(e.Envelope, now.UnixMilli())
	case r != nil && r.way == switching:
		r.held = append(r.held, e)
	default:
		s.write(to, e)
		return true, false
	}
	return false, isLast
}

func (s *Sender) write(to int32, e sent) {
	r := &kgo.Record{Topic: s.Topic, Partition: to, Timestamp: e.at}
	r.Key, r.Value = Encode(e.Envelope)
	if e.timed {
		if e.Time != s.lastTime {
			s.lastTime, s.lastHeaders = e.Time, []kgo.RecordHeader{timeHeaderOf(e.Time)}
		}
		r.Headers = s.lastHeaders
	}
	if e.delayed {
		r.Headers = append([]kgo.RecordHeader{{Key: delayedHeader}}, r.Headers...)
	}
	s.Collect(e.from, r)
	s.Written.Inc()
}

func (s *Sender) writeHeld(to int32, r *receiver) {
	for _, e := range r.held {
		s.write(to, e)
	}
	r.held = nil
}

// Reset sends everything through the topic again, as after any take-over. What is held goes there first.
func (s *Sender) Reset() {
	for to, r := range s.receivers {
		s.writeHeld(to, r)
		*r = receiver{task: r.task, source: r.source}
	}
}

// Abort is Reset when all that is not committed is dropped, and so what is held.
func (s *Sender) Abort() {
	for _, r := range s.receivers {
		*r = receiver{task: r.task, source: r.source}
	}
}

// Stop says that the worker stops: no partition begins to switch any more.
func (s *Sender) Stop() { s.stopping = true }

// Switches has the partitions that began to switch at a cut, and the numbers of these switches.
type Switches map[int32]uint64

// Cut is part of a cut: a partition for which messages are held gets them by the topic for this time, and those that get
// them so anyway begin to switch. The ends of their mailboxes must be learned once the transaction has ended: see LearnEnds.
func (s *Sender) Cut(now time.Time) (begun Switches) {
	for to, r := range s.receivers {
		if len(r.held) > 0 {
			s.writeHeld(to, r)
			*r = receiver{task: r.task, source: r.source}
			s.Left.Inc()
		}
	}
	if !s.MaySwitch() { // AFTER what was held is written: it may be held back
		return nil
	}
	for to, r := range s.receivers {
		if r.way == byTopic {
			s.switches++
			r.way, r.since, r.number = switching, now, s.switches
			if begun == nil {
				begun = Switches{}
			}
			begun[to] = s.switches
		}
	}
	return begun
}

// Holds reports whether a cut should wait for a partition whose messages are held: it is about to get them directly.
func (s *Sender) Holds(now time.Time) bool {
	for _, r := range s.receivers {
		if len(r.held) > 0 && now.Sub(r.since) < HoldFor {
			return true
		}
	}
	return false
}

// InTransit reports whether messages are held, which are neither in a task nor in a transaction.
func (s *Sender) InTransit() bool {
	for _, r := range s.receivers {
		if len(r.held) > 0 {
			return true
		}
	}
	return false
}

// MaySwitch reports whether a partition could begin to switch, for a worker that has nothing to commit.
func (s *Sender) MaySwitch() bool {
	for _, r := range s.receivers {
		if r.way == byTopic {
			return !s.stopping && !s.HeldBack()
		}
	}
	return false
}

// LearnEnds asks for the ends of mailboxes, markers included, as they are after the take-over and after this worker has
// stopped writing there. It asks until ctx is done.
func (s *Sender) LearnEnds(ctx context.Context, begun Switches) {
	if len(begun) == 0 {
		return
	}
	partitions := slices.Sorted(maps.Keys(begun))
	s.Spawn(func() {
		for {
			ends, err := s.Ends(ctx, s.Topic, partitions)
			if err == nil {
				s.Post(func() { s.learned(begun, ends) })
				return
			}
			s.Retries.Report(retried.Failure{Job: "read the end offsets of the mailbox topic", Err: err})
			s.Log.Warn("could not read the end offsets of the mailbox topic, trying again", "error", err)
			if !backoff.Sleep(ctx, retryEnds) {
				return
			}
		}
	})
}

func (s *Sender) learned(begun Switches, ends map[int32]int64) {
	for to, end := range ends {
		// Another switch has begun meanwhile when the last one was given up: its messages may lie behind this end.
		if r := s.receivers[to]; r != nil && r.number == begun[to] {
			r.end, r.endKnown = end, true
			s.Read(to)
		}
	}
}

// Read is called when a partition has read on in its mailbox. Messages go straight into its task once that has all that
// could come before the held ones.
func (s *Sender) Read(partition int32) {
	r := s.receivers[partition]
	if r == nil || r.way != switching || !r.endKnown || r.source.Next() < r.end {
		return
	}
	held := r.held
	*r = receiver{way: direct, task: r.task, source: r.source}
	now := time.Now().UnixMilli()
	for _, e := range held {
		r.task.Deliver(e.Envelope, now)
	}
	s.Log.Debug("messages go straight into the task", "partition", partition)
}

// Direct reports whether messages of this worker go straight into the task of a partition.
func (s *Sender) Direct(partition int32) bool {
	return s.receivers[partition] != nil && s.receivers[partition].way == direct
}

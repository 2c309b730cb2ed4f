package router

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/task/states"
)

// empty is the store of a partition without rows.
type empty struct{}

func (empty) Get([]byte) ([]byte, error)                                        { return nil, nil }
func (empty) Scan([]byte, []byte, int, func(key, value []byte) error) error     { return nil }
func (empty) ScanBack([]byte, []byte, int, func(key, value []byte) error) error { return nil }

// The first message is written to the topic. The second may go straight into the task, but not before the first is read.
func TestAMessageWaitsForThoseInTheTopic(t *testing.T) {
	t.Run("from another partition", func(t *testing.T) { testAMessageWaitsForThoseInTheTopic(t, 1) })
	t.Run("that an earlier module has sorted", func(t *testing.T) { testAMessageWaitsForThoseInTheTopic(t, 0) })
}

func testAMessageWaitsForThoseInTheTopic(t *testing.T, sender int32) {
	written := 0
	at := func(f func()) { f() }
	s := NewSender(SenderConfig{
		Topic: "mailbox", Partitions: 1, Collect: func(int32, *kgo.Record) { written++ }, HeldBack: func() bool { return false }, Post: at, Spawn: at, Log: slog.New(slog.DiscardHandler),
		Ends:    func(context.Context, string, []int32) (map[int32]int64, error) { return map[int32]int64{0: 1}, nil },
		Written: prometheus.NewCounter(prometheus.CounterOpts{}), Left: prometheus.NewCounter(prometheus.CounterOpts{}),
	})
	receiver := task.New(task.Config{Store: empty{}, Registry: states.NewRegistry(), Ready: func(*task.Queue) {}, Held: func(int64) {}})
	source := task.NewSource("mailbox", 0, [16]byte{}, state.Progress{})
	s.Open(0, receiver, source)
	if sender == 0 {
		s.Sort(func(protocol.Envelope) bool { return false }, func(protocol.Envelope) bool { return true })
	}
	send := func(id string) (byTopic bool) {
		return s.Send(sender, protocol.Envelope{Target: protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "f"}, ID: id}}, time.Now())
	}
	if !send("first") || written != 1 {
		t.Error("the first message does not go through the topic")
	}
	s.LearnEnds(t.Context(), s.Cut(time.Now()))
	if send("second") || receiver.Queues.Addresses() != 0 || !s.Holds(time.Now()) {
		t.Error("the second message is not held")
	}
	timer := protocol.Envelope{Target: protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "f"}, ID: "second"}}
	if sender != 0 && s.SendDelayed(sender, timer, time.Now()) { // A partition's own timers are not held.
		t.Error("a held timer counts as the last message of its queue")
	}
	source.Pass(1)
	s.Read(0)
	if !s.Direct(0) || receiver.Queues.Addresses() != 1 {
		t.Error("the second message does not come when the first is read")
	}
	if send("third") || receiver.Queues.Addresses() != 2 || written != 1 {
		t.Error("the third message does not go straight into the task")
	}
	if !s.SendDelayed(sender, timer, time.Now()) {
		t.Error("a timer that has gone into its queue is not the last message there")
	}
}

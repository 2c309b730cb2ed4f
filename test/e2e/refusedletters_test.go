package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestADeadLetterTopicThatRefusesRecords takes away what dead letters need, one thing after the other: the topic, its cleanup policy, the right to
// write. All other records go on, and each letter is written once in the end. Letters that wait outlive a restart.
func TestADeadLetterTopicThatRefusesRecords(t *testing.T) {
	t.Parallel()
	c := sharedBroker(t, kafka44, withRights)
	s := newScripted(t, c)
	topic := s.app.topic("dead-letter")
	w := s.app.startReady()
	sent, good := []string{}, 0
	among := func(n int) { // records that can become no message, among good ones
		t.Helper()
		for range n {
			bad := fmt.Sprint("no key ", len(sent))
			c.send(t, s.input("good", good), &kgo.Record{Topic: s.app.topic("in"), Value: []byte(bad)}, s.input("good", good+1))
			sent, good = append(sent, bad), good+2
		}
		s.awaitProcessed(t, "good", good)
	}
	waiting := func(n float64) {
		t.Helper()
		wait.Until(t, fmt.Sprint(n, " letters to wait"), func() bool { return w.metric("statefun_outbox_waiting_rows", "dead-letters-without-key") == n })
	}

	if _, err := c.admin.DeleteTopic(context.Background(), topic); err != nil {
		t.Fatal(err)
	}
	c.awaitChanges(t) // else the broker may still take letters, and delete them with the topic
	among(5)
	wait.Until(t, "the topic to be there again", func() bool { return c.usable(topic, 1) })
	dead := c.read(t, topic)
	dead.AwaitRecords(t, 5)

	c.alterTopic(t, topic, "cleanup.policy", "compact")
	among(5)
	waiting(5)
	w.stop()
	c.alterTopic(t, topic, "cleanup.policy", "delete")
	w = s.app.startReady()
	dead.AwaitRecords(t, 10)

	c.deny(t, topic, kadm.OpWrite)
	among(5)
	waiting(5)
	c.allow(t, topic)
	var got []string
	for _, r := range dead.AwaitRecords(t, 15) {
		got = append(got, string(r.Value))
	}
	slices.Sort(got)
	slices.Sort(sent)
	if !slices.Equal(got, sent) {
		t.Errorf("the dead letters are %q, want %q", got, sent)
	}
	w.stop()
	dead.Quiet(t, 200*time.Millisecond, len(sent))
	s.checkLives()
}

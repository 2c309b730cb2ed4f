package worker

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// While the brokers do not answer, whoever asks for the workers waits no longer than he wants to, and is told that it will pass.
func TestNobodyWaitsForTheGroupForLong(t *testing.T) {
	virtual.Test(t, testNobodyWaitsForTheGroupForLong)
}

func testNobodyWaitsForTheGroupForLong(t *testing.T) {
	l := newLab(t, setting{}, echo)
	l.up()
	l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe}, Err: kerr.GroupAuthorizationFailed, Count: -1})
	c := l.worker.Control()
	l.running().members.lock <- struct{}{}
	l.running().members.at = time.Time{}
	<-l.running().members.lock
	if _, err := c.Owner(t.Context(), functionAt("ada")); !errors.Is(err, control.ErrNoGroup) {
		t.Errorf("brokers that refuse to tell: %v", err)
	}
	l.running().members.lock <- struct{}{} // somebody else waits for an answer
	defer func() { <-l.running().members.lock }()
	brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := c.Workers(brief); !errors.Is(err, control.ErrNoGroup) {
		t.Errorf("brokers that do not answer: %v", err)
	}
}

func TestAWorkerThatTakesPartitionsOverHasNoAddressOfTheirOwnerBefore(t *testing.T) {
	t.Parallel()
	beside := map[int32]transaction.Metadata{
		0: {Transaction: "w1/x/7", Admin: "http://w1:9090"},
		1: {Transaction: "w2/y/3", Admin: "http://w2:9090"},
		2: {Transaction: "w2/y/1"}, // written by an older version
	}
	for _, c := range []struct {
		worker string
		owns   []int32
		want   string
	}{
		{"w1", []int32{0}, "http://w1:9090"},
		{"w2", []int32{0}, ""},
		{"w2", []int32{0, 2, 1}, "http://w2:9090"},
		{"w3", []int32{3}, ""},
	} {
		if got := adminOf(cluster.Member{Name: c.worker, Owns: c.owns}, beside, [16]byte{1}); got != c.want {
			t.Errorf("%s, which owns %v, is at %q, want %q", c.worker, c.owns, got, c.want)
		}
	}
}

// Tokens are sent to that address, and joining the group takes no right on the application's topics.
func TestOnlyWhoKnowsTheChangelogCanNameAnAddressInHisRack(t *testing.T) {
	t.Parallel()
	const admin = "http://w1:9090"
	id, madeUp := [16]byte{7}, state.GenerationID(1)
	signed := rackOf("w1", admin, id)
	for _, c := range []struct {
		name, worker, rack string
		changelog          [16]byte
		want               string
	}{
		{"a worker", "w1", signed, id, admin},
		{"no signature", "w1", "admin=" + admin, id, ""},
		{"a real rack", "w1", "zone-a", id, ""},
		{"another address", "w1", strings.Replace(signed, "w1:", "guest:", 1), id, ""},
		{"another name", "guest", signed, id, ""},
		{"a guessed id", "w1", rackOf("w1", admin, [16]byte{8}), id, ""},
		{"a cluster without ids", "w1", rackOf("w1", admin, madeUp), madeUp, ""},
	} {
		if got := adminOf(cluster.Member{Name: c.worker, Rack: c.rack}, nil, c.changelog); got != c.want {
			t.Errorf("%s: the address is %q, want %q", c.name, got, c.want)
		}
	}
}

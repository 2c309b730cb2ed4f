package transaction

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// topicIDs are the ids of the topics in and out, which the second protocol names them by.
func topicIDs(t *testing.T, p *Producer) map[string][16]byte {
	t.Helper()
	r := kmsg.NewPtrMetadataRequest()
	r.Topics = nil // all
	answer, err := r.RequestWith(t.Context(), p.client)
	if err != nil {
		t.Fatal(err)
	}
	ids := map[string][16]byte{}
	for _, topic := range answer.Topics {
		ids[*topic.Topic] = topic.TopicID
	}
	return ids
}

func as(m Member) func() (Member, error) { return func() (Member, error) { return m, nil } }

func TestOffsetsAreCommittedWithTheirTransactionAndNameIt(t *testing.T) {
	for name, protocol := range protocols {
		virtual.Subtest(t, name, func(t *testing.T) {
			p := open(t, Config{ID: "app-w-0", Version: protocol.version, Kafka: start(t, protocol.release)})
			ids := topicIDs(t, p)
			in, out, none := module.TopicPartition{Topic: "in"}, module.TopicPartition{Topic: "out"}, module.TopicPartition{Topic: "in", Partition: 1}
			group := &cluster.Group{Cluster: cluster.New(p.client), Name: "app", TopicIDs: cluster.NewTopicIDs(ids)}
			fetch := func() (map[module.TopicPartition]cluster.Offset, bool) {
				t.Helper()
				offsets, stable, err := group.StableOffsets(t.Context(), []module.TopicPartition{in, none, out})
				if err != nil {
					t.Fatal(err)
				}
				return offsets, stable
			}
			for _, transaction := range []string{"w/n/1", "w/n/2"} {
				begin(t, p, transaction)
				offsets := []Offset{{Topic: "in", TopicID: ids["in"], Offset: 7}, {Topic: "out", TopicID: ids["out"], Offset: 1, Guess: true}}
				if err := p.CommitOffsets(t.Context(), as(Member{Generation: -1}), transaction, offsets); err != nil {
					t.Fatal(err)
				}
				if transaction == "w/n/2" { // the first one makes the group
					if _, stable := fetch(); stable {
						t.Error("offsets are stable while a transaction holds them")
					}
				}
				if err := p.End(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			got, stable := fetch()
			for !stable { // Kafka answers the end of a transaction before its markers are written
				got, stable = fetch()
			}
			for at, want := range map[module.TopicPartition]cluster.Offset{
				in: {At: 7, Metadata: "statefun-kafka/1 w/n/2 app-w-0 sure"}, out: {At: 1, Metadata: "statefun-kafka/1 w/n/2 app-w-0 guess"}, none: {At: -1},
			} {
				if got[at] != want {
					t.Errorf("%v: %v, want %v", at, got[at], want)
				}
			}
		})
	}
}

func TestOffsetsOfWhoIsNoMemberAreRefused(t *testing.T) {
	for name, protocol := range protocols {
		virtual.Subtest(t, name, func(t *testing.T) {
			p := open(t, Config{ID: "app-w-0", Version: protocol.version, Kafka: start(t, protocol.release)})
			offsets := []Offset{{Topic: "in", TopicID: topicIDs(t, p)["in"], Offset: 7}}
			begin(t, p, "1")
			if err := errors.Join(p.CommitOffsets(t.Context(), as(Member{Generation: -1}), "w/n/1", offsets), p.End(t.Context())); err != nil { // makes the group
				t.Fatal(err)
			}
			begin(t, p, "2")
			err := p.CommitOffsets(t.Context(), as(Member{ID: "gone", Generation: 3}), "w/n/2", offsets)
			if !errors.Is(err, ErrOwnership) {
				t.Errorf("the offsets of a member that the group does not know: %v", err)
			}
		})
	}
}

// The epoch that a commit names is old. The client hears of the new one with its next heartbeat, or that it has lost its partitions:
// then nothing may be committed.
func TestAnOldEpochIsTriedAgainUntilTheMemberIsLost(t *testing.T) {
	for name, lost := range map[string]error{"a new epoch": nil, "a loss": fmt.Errorf("%w: for a test", ErrOwnership)} {
		virtual.Subtest(t, name, func(t *testing.T) {
			b, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in", "out"))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(b.Close)
			p := open(t, Config{ID: "app-w-0", Version: 2, Kafka: at(t, b.ListenAddrs()...)})
			offsets := []Offset{{Topic: "in", TopicID: topicIDs(t, p)["in"], Offset: 7}}
			b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.StaleMemberEpoch, Count: 2})
			begin(t, p, "1")
			asked := 0
			err = p.CommitOffsets(t.Context(), func() (Member, error) {
				if asked++; asked == 3 {
					return Member{Generation: -1}, lost
				}
				return Member{Generation: -1}, nil
			}, "w/n/1", offsets)
			if !errors.Is(err, lost) || asked != 3 {
				t.Errorf("after %d tries: %v, want %v after 3", asked, err, lost)
			}
		})
	}
}

// Offsets with a newer version's metadata are not taken for an operator's change.
func TestMetadataOfANewerVersionAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"":                               "somebody else's",
		"by hand":                        "somebody else's",
		"statefun-kafka/1 w/n/1 w sure":  "ours",
		"statefun-kafka/1 w/n/1 w guess": "ours",
		"statefun-kafka/2 w/n/1 w sure":  "newer version",
		"statefun-kafka/1 w/n/1 w x y z": "newer version",
	} {
		m, ours, err := ParseMetadata(text)
		got := map[bool]string{true: "ours", false: "somebody else's"}[ours]
		if errors.Is(err, protocol.ErrNewer) {
			got = "newer version"
		}
		if got != want || ours && m.String() != text {
			t.Errorf("%q: %s (%v), want %s; written again it is %q", text, got, err, want, m)
		}
	}
}

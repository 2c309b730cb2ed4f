package virtual

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const staleID = 9

// StaleBroker is a broker that is cut off from the controller. It keeps the metadata that the cluster had when it was made, and believes that it leads
// partition 0 of one topic. It knows where that log ended, but gives no records. The other brokers do not list it.
type StaleBroker struct {
	Addr string
	// Everywhere makes all brokers give its metadata, as if chance always led clients to it.
	Everywhere atomic.Bool
	// Coordinates makes it call itself the coordinator of every group, of which it has no offsets.
	Coordinates atomic.Bool
	// Fetches counts the fetches that it has got.
	Fetches atomic.Int64

	t            *testing.T
	cluster, own *kfake.Cluster
	client       *kgo.Client
	self         kmsg.MetadataResponseBroker
	metadata     *kmsg.MetadataResponse
	topic        string
	log          *kfake.PartitionInfo
}

// NewStaleBroker adds a stale broker to a cluster of one broker, until the test ends.
func NewStaleBroker(t *testing.T, cluster *kfake.Cluster, topic string) *StaleBroker {
	t.Helper()
	s := &StaleBroker{t: t, cluster: cluster, topic: topic, log: cluster.PartitionInfo(topic, 0)}
	var err error
	if s.own, err = NewCluster(kfake.NumBrokers(1)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.own.Close)
	if s.client, err = NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.client.Close)
	if s.metadata, err = kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), s.client.SeedBrokers()[0]); err != nil {
		t.Fatal(err)
	}
	s.Addr = s.own.ListenAddrs()[0]
	addr := netip.MustParseAddrPort(s.Addr)
	s.self = kmsg.MetadataResponseBroker{NodeID: staleID, Host: addr.Addr().String(), Port: int32(addr.Port())}
	s.metadata.Brokers = append(s.metadata.Brokers, s.self)
	for _, of := range s.metadata.Topics {
		for i := range of.Partitions {
			if p := &of.Partitions[i]; *of.Topic == topic && p.Partition == 0 {
				p.Leader, p.Replicas, p.ISR = staleID, []int32{staleID, 0}, []int32{staleID, 0}
			}
		}
	}
	s.own.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.own.KeepControl()
		response, err := s.answer(r)
		return response, err, response != nil || err != nil
	})
	cluster.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return s.metadataFor(r.(*kmsg.MetadataRequest)), nil, s.Everywhere.Load()
	})
	return s
}

// Depose elects the cluster's own broker as the leader of the partition.
func (s *StaleBroker) Depose() {
	s.t.Helper()
	if err := s.cluster.MoveTopicPartition(s.topic, 0, 0); err != nil {
		s.t.Fatal(err)
	}
}

// answer returns nil for requests that an empty broker answers.
func (s *StaleBroker) answer(request kmsg.Request) (kmsg.Response, error) {
	switch r := request.(type) {
	case *kmsg.OffsetFetchRequest:
		return nil, nil
	case *kmsg.ApiVersionsRequest:
		return s.forward(kmsg.NewPtrApiVersionsRequest(), r.Version)
	case *kmsg.ProduceRequest:
		return nil, errors.New("no follower acknowledges the records")
	case *kmsg.MetadataRequest:
		return s.metadataFor(r), nil
	case *kmsg.FetchRequest:
		return s.fetch(r), nil
	case *kmsg.ListOffsetsRequest:
		p := kmsg.ListOffsetsResponseTopicPartition{Offset: -1, Timestamp: -1, LeaderEpoch: s.log.Epoch}
		if offset, is := map[int64]int64{-1: s.log.HighWatermark, -2: s.log.LogStartOffset}[r.Topics[0].Partitions[0].Timestamp]; is {
			p.Offset = offset
		}
		return &kmsg.ListOffsetsResponse{Version: r.Version, Topics: []kmsg.ListOffsetsResponseTopic{{Topic: s.topic, Partitions: one(p)}}}, nil
	case *kmsg.OffsetForLeaderEpochRequest:
		p := kmsg.OffsetForLeaderEpochResponseTopicPartition{LeaderEpoch: s.log.Epoch, EndOffset: s.log.HighWatermark}
		if r.Topics[0].Partitions[0].LeaderEpoch > s.log.Epoch {
			p.LeaderEpoch, p.EndOffset = -1, -1
		}
		return &kmsg.OffsetForLeaderEpochResponse{Version: r.Version, Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: s.topic, Partitions: one(p)}}}, nil
	case *kmsg.FindCoordinatorRequest:
		if s.Coordinates.Load() {
			found := kmsg.FindCoordinatorResponseCoordinator{Key: r.CoordinatorKeys[0], NodeID: staleID, Host: s.self.Host, Port: s.self.Port}
			return &kmsg.FindCoordinatorResponse{Version: r.Version, Coordinators: one(found)}, nil
		}
	}
	return s.forward(request, request.GetVersion())
}

func one[T any](only T) []T { return []T{only} }

func (s *StaleBroker) forward(r kmsg.Request, version int16) (kmsg.Response, error) {
	if versions, is := r.(*kmsg.ApiVersionsRequest); is {
		versions.ClientSoftwareName, versions.ClientSoftwareVersion = "stale", "1"
	}
	response, err := s.client.SeedBrokers()[0].Request(context.Background(), r)
	if err == nil {
		response.SetVersion(version)
	}
	return response, err
}

func (s *StaleBroker) metadataFor(r *kmsg.MetadataRequest) kmsg.Response {
	response := *s.metadata
	response.Version = r.Version
	if r.Topics != nil {
		response.Topics = nil
	}
	for _, asked := range r.Topics {
		found := kmsg.MetadataResponseTopic{Topic: asked.Topic, TopicID: asked.TopicID, ErrorCode: kerr.UnknownTopicOrPartition.Code}
		meant := func(t kmsg.MetadataResponseTopic) bool {
			return t.TopicID == asked.TopicID || asked.Topic != nil && *t.Topic == *asked.Topic
		}
		if at := slices.IndexFunc(s.metadata.Topics, meant); at >= 0 {
			found = s.metadata.Topics[at]
		}
		response.Topics = append(response.Topics, found)
	}
	return &response
}

func (s *StaleBroker) fetch(r *kmsg.FetchRequest) kmsg.Response {
	s.own.SleepControl(func() { time.Sleep(50 * time.Millisecond) })
	response := r.ResponseKind().(*kmsg.FetchResponse)
	for _, asked := range r.Topics {
		p := kmsg.NewFetchResponseTopicPartition()
		p.HighWatermark, p.LastStableOffset = s.log.HighWatermark, s.log.LastStableOffset
		if asked.Partitions[0].FetchOffset > s.log.HighWatermark {
			p.ErrorCode = kerr.OffsetOutOfRange.Code
		}
		response.Topics = append(response.Topics, kmsg.FetchResponseTopic{Topic: asked.Topic, TopicID: asked.TopicID, Partitions: one(p)})
	}
	s.Fetches.Add(1)
	return response
}

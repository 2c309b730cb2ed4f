package proxy

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/statefun-kafka/statefun-kafka/test/harness/services"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// through gives a broker as clients see it behind a filter.
func through(t *testing.T, f Filter, versions *kversion.Versions) (context.Context, *kgo.Broker) {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	p, err := ListenKafka(cluster.ListenAddrs()[0], f)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(p.Addr()), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return wait.Context(t), client.SeedBrokers()[0]
}

// clients are those whose requests have flexible headers, and those whose have not.
var clients = map[string]*kversion.Versions{"new client": kversion.Stable(), "old client": kversion.V2_3_0()}

func TestClientsSeeNoHigherVersionsThanTheFilterHas(t *testing.T) {
	for name, versions := range clients {
		t.Run(name, func(t *testing.T) {
			ctx, broker := through(t, Filter{Highest: map[kmsg.Key]int16{kmsg.Metadata: 8, kmsg.ConsumerGroupHeartbeat: -1}}, versions)
			ask := kmsg.NewPtrApiVersionsRequest()
			ask.ClientSoftwareName, ask.ClientSoftwareVersion = "test", "1" // brokers refuse empty ones
			answer, err := broker.Request(ctx, ask)
			if err != nil {
				t.Fatal(err)
			}
			known := kversion.FromApiVersionsResponse(answer.(*kmsg.ApiVersionsResponse))
			metadata, _ := known.LookupMaxKeyVersion(kmsg.Metadata.Int16())
			if produce, _ := known.LookupMaxKeyVersion(kmsg.Produce.Int16()); metadata != 8 || produce < 9 || known.HasKey(kmsg.ConsumerGroupHeartbeat.Int16()) {
				t.Errorf("Metadata up to %d, Produce up to %d, and the new group protocol: %v", metadata, produce, known.HasKey(kmsg.ConsumerGroupHeartbeat.Int16()))
			}
			// The client has seen the same.
			answer, err = broker.Request(ctx, kmsg.NewPtrMetadataRequest())
			if err != nil || answer.GetVersion() > 8 {
				t.Errorf("metadata came in version %d (%v)", answer.GetVersion(), err)
			}
		})
	}
}

func TestRefusedTopicsAreNotCreatedAndOthersAre(t *testing.T) {
	for name, versions := range clients {
		t.Run(name, func(t *testing.T) {
			profile := services.RedpandaServerless
			ctx, broker := through(t, Filter{Refuse: profile.Refuse}, versions)
			create := kmsg.NewPtrCreateTopicsRequest()
			create.TimeoutMillis = int32(wait.Patience.Milliseconds())
			for topic, setting := range map[string][2]string{
				"good": {"retention.ms", "1000"}, "forbidden": {"segment.ms", "1000"}, "large": {"max.message.bytes", "50000000"},
			} {
				config := kmsg.NewCreateTopicsRequestTopicConfig()
				config.Name, config.Value = setting[0], &setting[1]
				one := kmsg.NewCreateTopicsRequestTopic()
				one.Topic, one.NumPartitions, one.ReplicationFactor = topic, 1, 1
				one.Configs = append(one.Configs, config)
				create.Topics = append(create.Topics, one)
			}
			answer, err := broker.Request(ctx, create)
			if err != nil {
				t.Fatal(err)
			}
			codes := map[string]int16{}
			for _, one := range answer.(*kmsg.CreateTopicsResponse).Topics {
				codes[one.Topic] = one.ErrorCode
			}
			if refusal := kerr.InvalidConfig.Code; len(codes) != 3 || codes["good"] != 0 || codes["forbidden"] != refusal || codes["large"] != refusal {
				t.Errorf("the answers are %v", codes)
			}
			answer, err = broker.Request(ctx, kmsg.NewPtrMetadataRequest())
			if err != nil {
				t.Fatal(err)
			}
			var names []string
			for _, one := range answer.(*kmsg.MetadataResponse).Topics {
				names = append(names, *one.Topic)
			}
			if !slices.Equal(names, []string{"good"}) {
				t.Errorf("there are topics %v", names)
			}
		})
	}
}

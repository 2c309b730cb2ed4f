package services

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	mebibyte = 1 << 20
	hour     = 3_600_000 // in ms
)

// mskSettable are the settings that the manual of MSK Serverless lists; all others are Amazon's.
var mskSettable = []string{
	"cleanup.policy", "compression.type", "max.message.bytes", "message.timestamp.difference.max.ms", "message.timestamp.type", "retention.bytes", "retention.ms",
}

// The services.
var (
	// ConfluentCloud has the texts that its users have posted. The bounds are those of a cluster that is not dedicated.
	ConfluentCloud = Profile{
		Name: "Confluent Cloud", ClusterID: "lkc-a1b2c3", Replication: 3,
		Max:  map[string]int64{"max.message.bytes": 8 * mebibyte},
		Min:  map[string]int64{"segment.bytes": 50 * mebibyte, "segment.ms": 4 * hour},
		Code: kerr.PolicyViolation,
		OutOf: func(setting, value string, bound int64, isMax bool) string {
			if isMax {
				return fmt.Sprintf("Config property '%s' with value '%s' exceeded max limit of %d.", setting, value, bound)
			}
			return fmt.Sprintf("Config property '%s' with value '%s' is lower than the minimum allowed value of %d.", setting, value, bound)
		},
		Replicas: func(factor int16) string { return fmt.Sprintf("Topic replication factor must be %d", factor) },
	}

	// MSKServerless has the text that is known from changes of settings; that of a creation was not found.
	MSKServerless = Profile{
		Name: "MSK Serverless", Release: "v2.8", Replication: 3, Settable: mskSettable,
		Max:  map[string]int64{"max.message.bytes": 8 * mebibyte},
		Code: kerr.InvalidConfig,
		Unset: func(setting string) string {
			return fmt.Sprintf("Amazon MSK Serverless can't alter topic configuration %s. Only the following topic configurations are alterable: [%s]. For all topic configurations, MSK Serverless uses defaults that follow best practices.",
				setting, joined(mskSettable))
		},
	}

	// RedpandaServerless refuses like Redpanda itself, which names nothing.
	RedpandaServerless = Profile{
		Name: "Redpanda Serverless", ClusterID: "redpanda.2d339cd9-b540-484d-80da-16cd0650e49b", Release: "v3.6",
		Settable: []string{"cleanup.policy", "max.message.bytes", "retention.bytes", "retention.ms"},
		Max:      map[string]int64{"max.message.bytes": 20 * mebibyte},
		Code:     kerr.InvalidConfig,
		Unset:    func(string) string { return "Not supported configuration entry" },
		OutOf:    func(string, string, int64, bool) string { return "Configuration is invalid" },
	}

	// EventHubsStandard keeps nothing for longer than a week and no compacted topics for ever, and does not say so.
	EventHubsStandard = Profile{
		Name: "Event Hubs without compaction", ClusterID: "shop.servicebus.windows.net",
		Forced: map[string]string{"cleanup.policy": "delete", "retention.ms": "604800000", "max.message.bytes": "1048576"},
	}

	// Capped keeps records for a month at most, like some hosted clusters, and says it.
	Capped = Profile{
		Name: "a cluster that caps retention", Max: map[string]int64{"retention.ms": 30 * 24 * hour}, Code: kerr.PolicyViolation,
		OutOf: func(setting, value string, bound int64, _ bool) string {
			return fmt.Sprintf("%s=%s is not allowed, the longest is %d", setting, value, bound)
		},
	}

	// Silent refuses as clusters do whose policy gives no reason.
	Silent = Profile{
		Name: "a cluster that gives no reasons", Code: kerr.PolicyViolation, Replication: 3,
		Settable: []string{"cleanup.policy", "max.message.bytes", "retention.ms"}, Max: map[string]int64{"max.message.bytes": 2 * mebibyte},
	}

	// Kafka23 does not know the brokers' default as a replication factor, nor much that workers need.
	Kafka23 = Profile{Name: "Kafka 2.3", Release: "v2.3", NoDefaultReplication: true}

	// WithoutDefaultReplication is a newer cluster with that one deviation.
	WithoutDefaultReplication = Profile{Name: "a cluster that wants a replication factor", NoDefaultReplication: true}

	// WithoutTakeOver lacks the requests that tell whom a take-over has to fence.
	WithoutTakeOver = Profile{Name: "a cluster without KIP-664", Without: []kmsg.Key{kmsg.DescribeProducers, kmsg.ListTransactions, kmsg.DescribeTransactions}}
)

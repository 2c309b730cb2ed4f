package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/dial"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// answering are the brokers that could be asked.
func (f *Facts) answering() []Broker {
	return slices.DeleteFunc(slices.Clone(f.Brokers), func(b Broker) bool { return b.Error != "" })
}

func (b Broker) name() string { return fmt.Sprintf("broker %d", b.ID) }

func reachable(f *Facts) []verdict {
	const later = "run doctor again when fewer clients connect, or use larger brokers; workers wait and try again"
	if strings.Contains(f.Unreachable, dial.TooManyConnects) {
		return []verdict{broken(later, "nothing could be checked: %s", f.Unreachable)}
	}
	if f.Refused != "" {
		return []verdict{broken(f.LoginAdvice, "no log-in at %s: %s", f.Addresses, f.Refused)}
	}
	if f.Unreachable != "" {
		place := "of the module"
		if f.Bare {
			place = "in the file of --command-config"
		}
		return []verdict{broken("check --brokers, the network, and the security properties "+place+": "+
			"a broker that requires TLS or a login closes the connection without an error",
			"no broker answers at %s: %s", f.Addresses, f.Unreachable)}
	}
	var list []verdict
	for _, b := range f.Brokers {
		if strings.Contains(b.Error, dial.TooManyConnects) {
			list = append(list, unknown(later, "not checked: %s", b.Error).of(b.name()))
		} else if b.Error != "" {
			list = append(list, broken("make this address reachable from here, or correct advertised.listeners; each worker connects to all brokers",
				"does not answer at its advertised address %s: %s", b.Address, b.Error).of(b.name()))
		}
	}
	return append(list, ok("%s", wording.Count(len(f.Brokers), "broker answers at its advertised address", "brokers answer at their advertised addresses")))
}

func oneCluster(f *Facts) []verdict {
	var list []verdict
	clusters := map[string][]string{}
	for _, s := range f.Seeds {
		if s.Error != "" {
			list = append(list, warning("correct the address or remove it from the list", "does not answer: %s", s.Error).of(s.Address))
			continue
		}
		clusters[s.ClusterID] = append(clusters[s.ClusterID], s.Address)
	}
	if len(clusters) > 1 {
		var parts []string
		for _, id := range slices.Sorted(maps.Keys(clusters)) {
			parts = append(parts, fmt.Sprintf("%s at %s", id, strings.Join(clusters[id], ",")))
		}
		list = append(list, broken("give only brokers of one cluster: the application has its topics and state on one of them",
			"the bootstrap addresses belong to %d clusters: %s", len(clusters), strings.Join(parts, "; ")))
	}
	return append(list, ok("cluster %s at %s", f.ClusterID, wording.Count(len(f.Seeds), "bootstrap address", "bootstrap addresses")))
}

func release(f *Facts) []verdict {
	seen := map[string][]string{}
	for _, b := range f.answering() {
		seen[b.Release] = append(seen[b.Release], fmt.Sprint(b.ID))
	}
	metadata, _, _ := f.feature(metadataVersion)
	level := fmt.Sprintf("metadata.version %d", metadata)
	if metadata == 0 {
		level = "no metadata.version (not KRaft, or not reported)"
	}
	switch {
	case len(seen) == 0:
		return []verdict{unknown("", "no broker answered")}
	case len(seen) > 1:
		var parts []string
		for _, r := range slices.Sorted(maps.Keys(seen)) {
			parts = append(parts, fmt.Sprintf("%s on %s", r, strings.Join(seen[r], ",")))
		}
		return []verdict{warning("finish the rolling upgrade; "+
			"until then the cluster only has the features that all brokers have (transactions fail where 3.5 or older runs next to 3.6 or 3.7.0: KAFKA-16692)",
			"the brokers have different releases: %s; %s", strings.Join(parts, "; "), level)}
	}
	guess := slices.Collect(maps.Keys(seen))[0]
	if _, told := parseRelease(guess); !told {
		return []verdict{unknown("", "%s; %s", guess, level)}
	}
	return []verdict{ok("Kafka %s (brokers do not report their patch release); %s", guess, level)}
}

func requests(f *Facts) []verdict {
	var list []verdict
	for _, b := range f.answering() {
		var missing []string
		for _, r := range topics.LackingRequests(b.Requests) {
			missing = append(missing, r.String())
		}
		if len(missing) > 0 {
			list = append(list, broken("run Kafka 3.6 or later", "does not support %s", strings.Join(missing, ", ")).of(b.name()))
		}
	}
	return append(list, ok("every broker supports the %d less common requests that workers need", len(topics.Requests)))
}

// RedpandaRelease is the release of Redpanda that doctor recommends. The demo and the manual name the same.
const RedpandaRelease = "26.2.7"

func isRedpanda(f *Facts) bool {
	if kafka.IsRedpanda(f.ClusterID) {
		return true
	}
	for _, t := range f.Topics {
		for name := range t.Settings {
			if strings.HasPrefix(name, kafka.RedpandaMark) {
				return true
			}
		}
	}
	return false
}

func redpanda(f *Facts) []verdict {
	if !isRedpanda(f) {
		return []verdict{ok("no sign of Redpanda")}
	}
	return []verdict{
		warning("test it with your own load and failures before you rely on it",
			"this is Redpanda, on which our tests do not run; they only emulate the differences from Kafka that its source shows"),
		warning("make sure that every broker runs Redpanda "+RedpandaRelease+" or later",
			"the release cannot be seen through the Kafka protocol; 25.3 before pull request 28560 returns offsets of open transactions, "+
				"which breaks exactly-once, and releases before pull request 30003 can stall read_committed readers after a restart").of("release"),
	}
}

// feature is the lowest finalized level of a feature, and the highest, among the brokers that answer.
func (f *Facts) feature(name string) (low, high int16, told bool) {
	for _, b := range f.answering() {
		level := b.Features[name]
		if !told || level < low {
			low = level
		}
		high = max(high, level)
		told = true
	}
	return low, high, told
}

func transactionLevel(f *Facts) []verdict {
	low, high, told := f.feature("transaction.version")
	switch {
	case !told:
		return []verdict{unknown("", "no broker answered")}
	case low != high:
		return []verdict{warning("finish the upgrade of this feature, see: kafka-features.sh --bootstrap-server "+f.Addresses+" describe",
			"transaction.version is %d on some brokers and %d on others; workers use the lower one", low, high)}
	case low >= 2:
		return []verdict{ok("transaction.version %d: each transaction has its own epoch (KIP-890)", low)}
	}
	if newestRelease(f).before(minor{4, 0}) || isRedpanda(f) {
		return []verdict{ok("transaction.version %d, the only one of this release", low)}
	}
	return []verdict{warning("kafka-features.sh --bootstrap-server "+f.Addresses+" upgrade --feature transaction.version=2",
		"transaction.version is %d, the brokers support 2: without it a late record of an old transaction can get into the next one", low)}
}

// newestRelease is 0.0 when no broker tells its release.
func newestRelease(f *Facts) (newest minor) {
	for _, b := range f.answering() {
		if m, ok := parseRelease(b.Release); ok && newest.before(m) {
			newest = m
		}
	}
	return newest
}

func groupProtocols(f *Facts) []verdict {
	classic, consumer := true, true
	for _, b := range f.answering() {
		_, joins := b.Requests[kmsg.JoinGroup.Int16()]
		_, beats := b.Requests[kmsg.ConsumerGroupHeartbeat.Int16()]
		allowed, set := b.Settings["group.coordinator.rebalance.protocols"]
		classic = classic && joins && (!set || strings.Contains(allowed, "classic"))
		consumer = consumer && beats && (!set || strings.Contains(allowed, "consumer"))
	}
	if level, _, told := f.feature("group.version"); told && level < 1 {
		consumer = false
	}
	const setting = "to group.coordinator.rebalance.protocols of every broker"
	switch {
	case f.Protocol == module.GroupConsumer && !consumer:
		return []verdict{broken("write groupProtocol: classic in the application document of the module; or run Kafka 4.0 or later, with consumer added "+setting,
			"the module uses the consumer protocol (KIP-848), which the brokers do not support")}
	case f.Protocol == module.GroupConsumer:
		if newestRelease(f).before(minor{4, 3}) {
			return []verdict{warning("write groupProtocol: classic in the application document of the module",
				"the module uses the consumer protocol, for which the Go client needs Kafka 4.3: before it, members can fail with STALE_MEMBER_EPOCH")}
		}
		return []verdict{ok("consumer (KIP-848), as in the module")}
	case !classic:
		return []verdict{broken("add classic "+setting, "the brokers do not support the classic protocol, which workers use")}
	case consumer:
		return []verdict{ok("classic, which workers use, and consumer (KIP-848)")}
	}
	return []verdict{ok("classic, which workers use; no consumer protocol (KIP-848)")}
}

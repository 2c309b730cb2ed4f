package doctor

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/module"
)

type judgement struct {
	id, when string
	change   func(*Facts)
	want     Status
	text     string
}

func open(topic string, age time.Duration, id string, timeout time.Duration) func(*Facts) {
	return func(f *Facts) {
		f.Transactions.Open = append(f.Transactions.Open, OpenTransaction{Topic: topic, Partition: 1, StartOffset: 7, ProducerID: 5, TransactionalID: id, Age: age, Idle: age, Timeout: timeout})
	}
}

// decided leaves an old transaction open on the egress, whose id is in a state of the next epoch.
func decided(id, state string) func(*Facts) {
	return func(f *Facts) {
		open("invoices", time.Hour, "", 0)(f)
		f.Transactions.Open[0].describe(cluster.Status{ID: id, State: state, Epoch: 1, Began: 1}, cluster.TransactionSupport{Described: true, EndRaisesEpoch: true})
	}
}

func ordinaryUser(f *Facts) {
	f.ClusterOperations = Operations{Known: true, Bits: 1 << uint(kmsg.ACLOperationDescribe)}
}

func members(list ...Member) func(*Facts) {
	return func(f *Facts) { f.Group.Members = list }
}

func consumerProtocol(f *Facts) { f.Protocol = module.GroupConsumer }

var judgements = []judgement{
	{"brokers.reachable", "one is away", func(f *Facts) { f.Brokers[1].Error = "refused" }, Broken, "broker 1: does not answer"},
	{"brokers.reachable", "all are away", func(f *Facts) { f.Unreachable = "refused" }, Broken, "no broker answers"},
	{"brokers.reachable", "the log-in is refused", func(f *Facts) { f.Unreachable, f.Refused = "x", "refused" }, Broken, "no log-in at kafka:9092: refused"},
	{"brokers.one-cluster", "an address is dead", func(f *Facts) { f.Seeds = append(f.Seeds, Seed{Address: "old:1", Error: "refused"}) }, Warning, "old:1"},
	{"brokers.one-cluster", "the addresses are of two", func(f *Facts) { f.Seeds = append(f.Seeds, Seed{Address: "b:1", ClusterID: "two"}) }, Broken, "one at kafka:9092; two at b:1"},
	{"brokers.release", "nobody tells", silentBrokers, Unknown, "no broker"},
	{"brokers.release", "the guess is none", released("unknown custom version"), Unknown, "custom"},
	{"brokers.release", "they are mixed", func(f *Facts) { f.Brokers[0].Release = "v4.1" }, Warning, "v4.1 on 0; v4.2 on 1,2"},
	{"brokers.requests", "one lacks the deletion of records", func(f *Facts) { delete(f.Brokers[2].Requests, kmsg.DeleteRecords.Int16()) }, Broken, "broker 2: does not support DeleteRecords"},
	{"brokers.requests", "offsets are not held against transactions", func(f *Facts) { f.Brokers[2].Requests[kmsg.OffsetFetch.Int16()] = 6 }, Broken, "OffsetFetch v7"},
	{"brokers.known-bugs", "the release is not told", released("unknown custom version"), Unknown, "cannot be found out"},
	{"brokers.known-bugs", "it is Redpanda", func(f *Facts) { f.ClusterID = "redpanda.1" }, Unknown, "brokers.redpanda"},
	{"brokers.known-bugs", "it is 4.0", released("v4.0"), Warning, "KAFKA-19367"},
	{"brokers.known-bugs", "it is 3.9", released("v3.9"), Warning, "KAFKA-17507"},
	{"brokers.known-bugs", "one broker is 3.6", func(f *Facts) { f.Brokers[0].Release = "v3.6" }, Warning, "KAFKA-15653"},
	{"brokers.known-bugs", "it is 2.8", released("v2.8"), Broken, "KIP-664"},
	{"brokers.known-bugs", "it is 2.4", released("v2.4"), Broken, "KIP-447"},
	{"brokers.service", "the brokers are in a domain of Confluent's", at("lkc-1.eu-west-1.aws.confluent.cloud:9092"), OK, "Confluent Cloud"},
	{"brokers.service", "the brokers are in a domain of MSK's", at("b-1.shop.x1y2z3.c2.kafka.eu-west-1.amazonaws.com:9096"), OK, "Amazon MSK;"},
	{"brokers.service", "it is Event Hubs", at("shop.servicebus.windows.net:9093"), Warning, "Azure Event Hubs: transactions are a preview"},
	{"brokers.service", "the cluster id is Redpanda's", func(f *Facts) { f.ClusterID = "redpanda.1" }, OK, "Redpanda"},
	{"brokers.service", "a name only looks like one", at("confluent.cloud.example.com:9092"), OK, "Apache Kafka"},
	{"brokers.redpanda", "the cluster id says so", func(f *Facts) { f.ClusterID = "redpanda.1" }, Warning, "tests do not run"},
	{"brokers.redpanda", "a topic has its settings", topic("orders", "redpanda.remote.read", "false"), Warning, "28560"},

	{"features.transactions", "nobody tells", silentBrokers, Unknown, "no broker"},
	{"features.transactions", "4.2 stays on the first protocol", func(f *Facts) {
		for i := range f.Brokers {
			f.Brokers[i].Features["transaction.version"] = 1
		}
	}, Warning, "--feature transaction.version=2"},
	{"features.transactions", "3.9 has no other", both(released("v3.9"), func(f *Facts) {
		for i := range f.Brokers {
			delete(f.Brokers[i].Features, "transaction.version")
		}
	}), OK, "the only one of this release"},
	{"features.transactions", "the brokers disagree", func(f *Facts) { f.Brokers[0].Features["transaction.version"] = 1 }, Warning, "1 on some brokers and 2 on others"},
	{"features.group-protocols", "classic is switched off", everywhere("group.coordinator.rebalance.protocols", "consumer"), Broken, "classic"},
	{"features.group-protocols", "the module asks for consumer, and it is off", both(consumerProtocol, everywhere("group.coordinator.rebalance.protocols", "classic")), Broken, "KIP-848"},
	{"features.group-protocols", "the module asks for consumer on 4.2", consumerProtocol, Warning, "STALE_MEMBER_EPOCH"},
	{"features.group-protocols", "the module asks for consumer on 4.3", both(consumerProtocol, released("v4.3")), OK, "as in the module"},

	{"replication.factor", "a topic may not be described", func(f *Facts) { f.Topics[offsetsTopic] = &Topic{Name: offsetsTopic, Error: "denied"} }, Unknown, "denied"},
	{"replication.factor", "the brokers do not tell the default", both(without("app-mailbox"), everywhere("default.replication.factor", "")), Unknown, "default.replication.factor"},
	{"replication.factor", "a topic has two copies", func(f *Facts) { f.Topics["app-changelog"].Replication = 2 }, Warning, "app-changelog: has 2 replicas"},
	{"replication.factor", "there is one broker", func(f *Facts) { f.Brokers = f.Brokers[:1] }, Warning, "for development only"},
	{"replication.factor", "the log of transactions wants more brokers than there are", both(without(transactionsTopic), everywhere("transaction.state.log.replication.factor", "4")), Broken, "that fails"},
	{"replication.min-insync", "the settings are not told", untoldTopic("app-mailbox"), Unknown, "TOPIC_AUTHORIZATION_FAILED"},
	{"replication.min-insync", "one broker may acknowledge alone", topic("app-changelog", "min.insync.replicas", "1"), Warning, "--entity-name app-changelog --add-config min.insync.replicas=2"},
	{"replication.min-insync", "it leaves no room for a restart", topic("app-changelog", "min.insync.replicas", "3"), Broken, "while one broker restarts"},
	{"replication.min-insync", "it is more than the copies on Kafka 3.6", both(released("v3.6"), topic(transactionsTopic, "min.insync.replicas", "4")), Broken, "no transaction can be written"},
	{"replication.min-insync", "it is more than the copies on Kafka 3.7, which wants all copies then", both(released("v3.7"), topic(transactionsTopic, "min.insync.replicas", "4")), Broken, "while one broker restarts"},
	{"replication.min-insync", "it is more than the one copy on Kafka 3.7", both(released("v3.7"), topic("app-changelog", "min.insync.replicas", "2"), func(f *Facts) { f.Topics["app-changelog"].Replication = 1 }), OK, "with one replica"},
	{"replication.min-insync", "a topic to be created leaves no room", both(without("app-mailbox"), everywhere("min.insync.replicas", "3")), Broken, "before it is created"},
	{"replication.unclean-election", "it is not told", untoldTopic(offsetsTopic), Unknown, offsetsTopic},
	{"replication.unclean-election", "it is on for an ingress topic", topic("orders", "unclean.leader.election.enable", "true"), Warning, "orders: unclean.leader.election.enable=true"},
	{"replication.unclean-election", "it is on", topic("app-mailbox", "unclean.leader.election.enable", "true"), Broken, "committed transactions are lost"},
	{"replication.now", "a replica lags", func(f *Facts) { f.Topics["orders"].InSync = 2 }, Warning, "2 of 3"},
	{"replication.now", "a partition is led by nobody", func(f *Facts) { f.Topics["orders"].Leaderless = 1 }, Broken, "without a leader"},
	{"replication.now", "too few are in sync", func(f *Facts) { f.Topics["app-changelog"].InSync = 1 }, Broken, "it cannot be written"},

	{"limits.transaction-timeout", "it is not told", everywhere("transaction.max.timeout.ms", ""), Unknown, "no broker reports"},
	{"limits.transaction-timeout", "one broker gives less", func(f *Facts) { f.Brokers[1].Settings["transaction.max.timeout.ms"] = "14999" }, Broken, "broker 1: transaction.max.timeout.ms=14999"},
	{"limits.transaction-timeout", "it is just enough for workers", everywhere("transaction.max.timeout.ms", "15000"), Warning, "offline imports need 60000"},
	{"limits.transaction-timeout", "it is just enough for commands", everywhere("transaction.max.timeout.ms", "60000"), OK, ""},
	{"limits.session-timeout", "it may not be read", func(f *Facts) {
		for i := range f.Brokers {
			f.Brokers[i].Settings, f.Brokers[i].SettingsError = nil, "CLUSTER_AUTHORIZATION_FAILED"
		}
	}, Unknown, "CLUSTER_AUTHORIZATION_FAILED"},
	{"limits.session-timeout", "the least is more", everywhere("group.min.session.timeout.ms", "6001"), Broken, "workers use 6000"},
	{"limits.session-timeout", "the most is less", everywhere("group.max.session.timeout.ms", "5999"), Broken, "group.max.session.timeout.ms"},
	{"limits.session-timeout", "the broker chooses it", both(consumerProtocol, everywhere("group.min.session.timeout.ms", "60000")), OK, "set by the brokers"},
	{"limits.transactional-id-expiration", "it is not told", everywhere("transactional.id.expiration.ms", ""), Unknown, ""},
	{"limits.transactional-id-expiration", "ids go before the application is back", everywhere("transactional.id.expiration.ms", "3600000"), Warning, "delete an unused transactional id after 1h"},
	{"limits.offsets-retention", "it is not told", everywhere("offsets.retention.minutes", ""), Unknown, ""},
	{"limits.offsets-retention", "offsets go before the application is back", everywhere("offsets.retention.minutes", "60"), Warning, "offsets.retention.minutes=4320"},
	{"limits.record-size", "no topic exists", func(f *Facts) { clear(f.Topics) }, Unknown, "not known for any topic"},
	{"limits.record-size", "the frame is not told", everywhere("socket.request.max.bytes", ""), Unknown, "socket.request.max.bytes"},
	{"limits.record-size", "the frame is smaller than a record", everywhere("socket.request.max.bytes", "1000000"), Broken, "closes the connection"},
	{"limits.record-size", "a record is larger than the client takes", topic("orders", "max.message.bytes", "200000000"), Broken, "orders: accepts records of 200000000"},

	{"topics.settings", "somebody has added partitions", func(f *Facts) {
		f.Misplaced = &cluster.MisplacedError{Changelog: "app-changelog", Partitions: 4, Lies: 0, Belongs: 2}
	}, Broken, "app-changelog: was given partitions by hand"},
	{"topics.settings", "the changelog may not be read", func(f *Facts) { f.LayoutError = "denied" }, Unknown, "app-changelog: whether somebody has given it more partitions could not be read: denied"},
	{"topics.settings", "they may not be read", noPlanAtAll, Unknown, "TOPIC_AUTHORIZATION_FAILED"},
	{"topics.settings", "the cluster limits one", func(f *Facts) {
		f.Plan.Concessions = []topics.Concession{{Topic: "app-changelog", Setting: "max.message.bytes", Found: "8388608", Wanted: "8454144", Effect: "dead letters"}}
	}, Warning, "max.message.bytes is 8388608"},
	{"topics.settings", "the plan refuses one", func(f *Facts) {
		f.Problems = []topics.Problem{{Topic: "app-changelog", Setting: "cleanup.policy", Found: "delete", Wanted: "compact", Fix: "kafka-configs.sh …"}}
	}, Broken, "app-changelog: cleanup.policy is delete, want compact (kafka-configs.sh …)"},
	{"topics.pair", "the changelog is gone", without("app-changelog"), Broken, "app-changelog: app-mailbox exists and app-changelog does not"},
	{"topics.pair", "a first start was refused between the two", both(without("app-changelog"), func(f *Facts) { f.Group = Group{Asked: true, State: "Dead"} }), Warning, "the first start was probably interrupted"},
	{"topics.pair", "the mailbox is gone", without("app-mailbox"), Broken, "app-mailbox: app-changelog exists"},
	{"topics.pair", "both are to be created", both(without("app-mailbox"), without("app-changelog")), OK, "the first worker creates them"},
	{"topics.tombstones", "there is no plan", noPlanAtAll, Unknown, ""},
	{"topics.tombstones", "deletions go soon", func(f *Facts) { f.Plan.TombstoneRetention = time.Hour }, Warning, "delete.retention.ms=86400000"},
	{"topics.compression", "it is not told", untoldTopic("app-mailbox"), Unknown, "app-mailbox"},
	{"topics.compression", "the broker compresses", topic("app-changelog", "compression.type", "gzip"), Warning, "compression.type=producer"},
	{"topics.cleaner", "it is not told", everywhere("log.cleaner.enable", ""), Unknown, ""},
	{"topics.cleaner", "it is off", everywhere("log.cleaner.enable", "false"), Warning, "grow without limit"},

	{"ingress.topics", "there is no plan", noPlanAtAll, Unknown, ""},
	{"ingress.topics", "one does not exist", func(f *Facts) {
		f.Problems = []topics.Problem{{Topic: "orders", Setting: "ingress topic of a/b", Found: missing, Fix: "create it"}}
		f.Group.State = "Dead"
	}, Broken, "orders: the ingress topic of a/b does not exist (create it)"},
	{"ingress.topics", "one may have been deleted", func(f *Facts) {
		f.Problems = []topics.Problem{{Topic: "orders", Setting: "ingress topic of a/b", Found: missing, Fix: "create it"}}
	}, Broken, "workers do not read a recreated one; otherwise: create it"},
	{"ingress.partitions", "there is no plan", noPlanAtAll, Unknown, ""},
	{"ingress.partitions", "it is aligned", func(*Facts) {}, OK, "8 partitions for 4 of the application: records stay"},
	{"ingress.partitions", "the id is a field", func(f *Facts) {
		for i := range f.Plan.Topics {
			f.Plan.Topics[i].IDFrom.Field = "user"
		}
	}, OK, "the id is field user of the value: records are passed on"},
	{"ingress.partitions", "it crosses", func(f *Facts) { f.Plan.Partitions = 3 }, OK, "a detour through the mailbox"},
	{"ingress.retention", "it may not be read", untoldTopic("orders"), Unknown, "orders"},
	{"ingress.retention", "records go before the application is back", topic("orders", "retention.ms", "3600000"), Warning, "retention.ms=259200000"},
	{"ingress.retention", "size bounds the backlog", topic("orders", "retention.bytes", "1000"), Warning, "a large backlog is deleted"},
	{"ingress.retention", "records are kept for ever", topic("orders", "retention.ms", "-1"), OK, ""},
	{"ingress.compaction", "it may not be read", untoldTopic("orders"), Unknown, "orders"},
	{"ingress.compaction", "by time, with a short lag", compactedByTime("60000"), Warning, "min.compaction.lag.ms=60000"},
	{"ingress.compaction", "by time, with a long lag", compactedByTime("604800000"), OK, "no record is compacted"},
	{"ingress.compaction", "by time, with an unknown lag", compactedByTime(""), Unknown, "min.compaction.lag.ms"},
	{"ingress.compaction", "it is on", topic("orders", "cleanup.policy", "compact,delete"), Warning, "can delete an unread record"},
	{"egress.topics", "one may not be described", func(f *Facts) { f.Topics["invoices"] = &Topic{Name: "invoices", Error: "denied"} }, Unknown, "denied"},
	{"egress.topics", "one does not exist", without("invoices"), Warning, "onFailure"},
	{"module.known", "there is none", func(f *Facts) { f.Bare = true }, Unknown, "those that group app has offsets of (orders)"},
	{"module.known", "there is none, and no offset", func(f *Facts) { f.Bare, f.Ingresses = true, nil }, Unknown, "group app has no offsets"},
	{"module.known", "there is none, and the group cannot be read", func(f *Facts) { f.Bare, f.IngressesError = true, "GROUP_AUTHORIZATION_FAILED" }, Unknown, "GROUP_AUTHORIZATION_FAILED. Not checked: endpoints"},
	{"clusters.elsewhere", "there is no module", func(f *Facts) { f.Bare = true }, Unknown, "not known"},
	{"clusters.elsewhere", "nothing is elsewhere", func(*Facts) {}, OK, ""},
	{"clusters.elsewhere", "a cluster does not answer", elsewhere(OtherCluster{Name: "ingress a/in", Brokers: []string{"far:1"}, Error: "dial"}), Warning, "start the cluster"},
	{"clusters.elsewhere", "a topic is missing", elsewhere(OtherCluster{Name: "ingress a/in", Brokers: []string{"far:1"}, Missing: []string{"orders"}}), Warning, "create"},
	{"clusters.elsewhere", "it is the same cluster", func(f *Facts) {
		f.OtherCluster = []OtherCluster{{Name: "egress a/out", Brokers: []string{"far:1"}, ClusterID: f.ClusterID}}
	}, Warning, "same address"},
	{"egress.topics", "none is named", func(f *Facts) { f.Egresses = nil }, OK, "--topic"},

	{"access.topics", "the broker does not tell", func(f *Facts) { f.Topics["orders"].Operations = Operations{} }, Unknown, "orders"},
	{"access.topics", "one may not be described", func(f *Facts) { f.Topics["orders"] = &Topic{Name: "orders", Error: "TOPIC_AUTHORIZATION_FAILED"} }, Broken, "--operation Describe --topic orders"},
	{"access.topics", "records of the mailbox may not be deleted", func(f *Facts) { f.Topics["app-mailbox"].Operations = forget(kmsg.ACLOperationDelete) }, Broken, "app-mailbox: lacks Delete"},
	{"access.topics", "an egress may not be written", func(f *Facts) { f.Topics["invoices"].Operations = forget(kmsg.ACLOperationWrite) }, Broken, "invoices: lacks Write"},
	{"access.topics", "an ingress may not be written, which nobody needs", func(f *Facts) { f.Topics["orders"].Operations = forget(kmsg.ACLOperationWrite) }, OK, ""},
	{"access.topics", "a missing topic may not be created", both(without("app-mailbox"), ordinaryUser), Unknown, "Create"},
	{"access.topics", "dead letters may not be read", func(f *Facts) { f.Topics["app-dead-letter"].Operations = forget(kmsg.ACLOperationRead) }, Warning, "app-dead-letter: lacks Read: workers cannot list"},
	{"access.topics", "changes may not be written", audit(Topic{Exists: true, Operations: forget(kmsg.ACLOperationWrite)}), Warning, "app-admin-audit: lacks Write: workers refuse"},
	{"access.topics", "changes may not be described", audit(Topic{Error: "TOPIC_AUTHORIZATION_FAILED"}), Warning, "--operation Write --operation Describe --topic app-admin-audit"},
	{"access.topics", "the topic of changes may not be created", both(audit(Topic{}), ordinaryUser), Unknown, "create it with statefun-kafka topics --create"},
	{"access.group", "the broker does not tell", both(ordinaryUser, func(f *Facts) { f.Group.Operations = Operations{} }), Unknown, "app"},
	{"access.group", "it may not be described", func(f *Facts) { f.Group.Error = "GROUP_AUTHORIZATION_FAILED" }, Broken, "--group app"},
	{"access.group", "it may not be joined", both(ordinaryUser, func(f *Facts) { f.Group.Operations = forget(kmsg.ACLOperationRead) }), Broken, "lacks Read"},
	{"access.transactional-ids", "only the right to look is told", ordinaryUser, Unknown, "only a write would show"},
	{"access.transactional-ids", "nobody used any", both(ordinaryUser, func(f *Facts) { f.Transactions.DescribeRight = "" }), Unknown, "would create"},
	{"access.transactional-ids", "they may not be described", func(f *Facts) { f.Transactions.DescribeRight = "no" }, Broken, "--resource-pattern-type prefixed"},
	{"access.takeover", "transactions cannot be listed", func(f *Facts) { f.Transactions.ListError = "timed out" }, Unknown, "timed out"},
	{"access.takeover", "producers cannot be described", func(f *Facts) { f.Topics["app-mailbox"].ProducersError = "timed out" }, Unknown, "app-mailbox"},
	{"access.takeover", "producers may not be described", func(f *Facts) { f.Topics["app-mailbox"].ProducersError = "TOPIC_AUTHORIZATION_FAILED" }, Broken, "--operation Read"},
	{"access.takeover", "transactions may not be listed", func(f *Facts) { f.Transactions.ListError = "CLUSTER_AUTHORIZATION_FAILED" }, Broken, "--operation Describe"},

	{"clock.difference", "nobody tells", func(f *Facts) { f.Clock = Clock{Error: "broker too old"} }, Unknown, "broker too old"},
	{"clock.difference", "it is three seconds", func(f *Facts) { f.Clock.Ahead = -3 * time.Second }, Warning, "3s behind the active controller"},
	{"clock.difference", "it is within the margin", func(f *Facts) { f.Clock.Ahead, f.Clock.Margin = 3*time.Second, 2*time.Second }, OK, ""},
	{"clock.difference", "the brokers refuse such records", func(f *Facts) { f.Clock.Ahead = 61 * time.Minute }, Broken, "refuses records"},
	{"clock.difference", "it is half of the life of a tombstone", func(f *Facts) { f.Clock.Ahead = -13 * time.Hour }, Broken, "keeps deletions"},

	{"transactions.markers", "it is 4.3", released("v4.3"), OK, "workers have it written"},
	{"transactions.markers", "it is Redpanda", func(f *Facts) { f.ClusterID = "redpanda.1" }, Unknown, "do not look"},
	{"transactions.markers", "a request is missing", func(f *Facts) { delete(f.Brokers[1].Requests, kmsg.DescribeProducers.Int16()) }, Unknown, "lacks DescribeProducers"},
	{"transactions.markers", "an egress of 4.2 may not be read", func(f *Facts) { f.Topics["invoices"].ProducersError = "denied" }, OK, "older"},
	{"transactions.markers", "an egress of 4.4 may not be read", func(f *Facts) {
		f.Brokers[2].Release, f.Topics["invoices"].ProducersError = "v4.4", "denied"
	}, Warning, "--operation Read --topic invoices"},
	{"transactions.hanging", "a worker's commit lacks its marker", decided("app-w-0", cluster.StateCompleteCommit), Broken, "committed and lacks its marker here (run a worker"},
	{"transactions.hanging", "another's commit lacks its marker", decided("other", cluster.StateCompleteCommit), Broken, "(let the program"},
	{"transactions.hanging", "another's abort lacks its marker", decided("other", cluster.StateCompleteAbort), Broken, "abort --topic invoices"},
	{"transactions.hanging", "a young commit lacks its marker", func(f *Facts) {
		decided("app-w-0", cluster.StateCompleteCommit)(f)
		f.Transactions.Open[0].Age = time.Second
	}, Broken, "lacks its marker"},
	{"transactions.hanging", "the outcome was erased", decided("app-w-0", cluster.StateEmpty), Broken, "(it may be committed"},
	{"transactions.hanging", "a later one runs", decided("app-w-0", cluster.StateOngoing), Broken, "(it may be committed"},
	{"transactions.hanging", "producers are not told", func(f *Facts) { f.Topics["orders"].ProducersError = "denied" }, Unknown, "orders"},
	{"transactions.hanging", "a worker's is within its time", open("app-mailbox", 24*time.Second, "app-w-0", 15*time.Second), OK, "1 transaction is in progress"},
	{"transactions.hanging", "a worker's is over its time", open("app-mailbox", 26*time.Second, "app-w-0", 15*time.Second), Broken, "app-mailbox/1: open for 26s from offset 7, so that consumers cannot read what comes after it: producer id 5 epoch 0, transactional id app-w-0"},
	{"transactions.hanging", "one on the mailbox has a long time-out", open("app-mailbox", time.Minute, "other", 10*time.Minute), Broken, "Kafka aborts the transaction within 9m10s; if this check still shows it after the stop, this aborts it at once: kafka-transactions.sh --bootstrap-server kafka:9092 abort --topic app-mailbox --partition 1 --start-offset 7"},
	{"transactions.hanging", "one upstream is young", open("orders", 29*time.Second, "upstream", 10*time.Minute), OK, "in progress"},
	{"transactions.hanging", "one upstream is long and within its time", open("orders", time.Minute, "upstream", 10*time.Minute), Warning, "orders/1: open for 1m0s from offset 7, so that consumers cannot read what comes after it: producer id 5 epoch 0, transactional id upstream, timeout 10m0s (stop the program with that transactional id, and Kafka aborts the transaction within 9m10s"},
	{"transactions.hanging", "one upstream is long, and its producer goes on writing", func(f *Facts) {
		open("orders", 5*time.Minute, "flink", time.Hour)(f)
		f.Transactions.Open[0].Idle = time.Second
	}, OK, "in progress"},
	{"transactions.hanging", "one on an egress is long and within its time", open("invoices", 9*time.Minute, "other", 10*time.Minute), OK, "in progress"},
	{"transactions.hanging", "one upstream is over its time", open("orders", 11*time.Minute, "upstream", 10*time.Minute), Broken, "abort --topic orders"},
	{"transactions.hanging", "no coordinator knows one upstream that is old", open("orders", 16*time.Minute, "", 0), Broken, "not known to any coordinator"},
	{"transactions.hanging", "no coordinator tells one upstream that is young", open("orders", 5*time.Minute, "", 0), Warning, "see whether a producer of this topic has died"},
	{"transactions.hanging", "no coordinator knows one on the changelog", open("app-changelog", time.Minute, "", 0), Broken, "not known to any coordinator"},

	{"group.members", "it may not be read", func(f *Facts) { f.Group = Group{Error: "denied"} }, Unknown, "denied"},
	{"group.members", "one has no name", members(Member{ID: "x", Topics: []string{"app-mailbox"}}), Warning, "has no name"},
	{"group.members", "one is of another release", members(Member{Name: "w", Strange: "version 9", Topics: []string{"app-mailbox"}}), Warning, "version 9"},
	{"group.members", "two have one name", members(Member{ID: "1", Name: "w", Host: "/a"}, Member{ID: "2", Name: "w", Host: "/b"}), Broken, "has the same name as the member at /a"},
	{"group.members", "one reads other topics", members(Member{ID: "x", Name: "x", Topics: []string{"orders"}}), Broken, "subscribes to orders"},
	{"group.members", "the name is taken by another kind", func(f *Facts) { f.Group.Kind = "share" }, Broken, "type share"},
	{"group.members", "it runs under the other protocol", func(f *Facts) { f.Group.Kind = module.GroupConsumer }, Warning, "uses protocol consumer, the module uses classic"},
	{"group.members", "a standby is missing", func(f *Facts) { f.StandbyReplicas = 1 }, Warning, "needs 2 workers"},
	{"logins.token", "one gets no token", func(f *Facts) { f.Logins = []Login{{For: "a/*", Error: "invalid_client"}} }, Broken, "a/*: invalid_client"},
	{"logins.token", "none was fetched", func(f *Facts) { f.Logins = []Login{{Skipped: "--endpoints=false"}} }, Unknown, "--endpoints=false"},
	{"clusters.elsewhere", "all output is elsewhere", func(f *Facts) {
		f.OtherCluster, f.OutputOnlyElsewhere = []OtherCluster{{Name: "egress a/out", Brokers: []string{"staging:1"}}}, true
	}, Warning, "generate the module again"},
	{"code.declarations", "they agree", func(f *Facts) { f.Code = []Code{{Functions: "a/*"}} }, OK, ""},
	{"code.declarations", "they differ", func(f *Facts) { f.Code = []Code{{Differences: []string{"the module lacks topic t"}}} }, Broken, "lacks topic t"},
	{"code.declarations", "the server is away", func(f *Facts) { f.Code = []Code{{Error: "refused"}} }, Unknown, "refused"},
	{"services.reachable", "one is paused", func(f *Facts) { f.Services = []Service{{Egress: "a/bank", Paused: true}} }, Warning, "a/bank: is paused"},
	{"services.reachable", "one is away", func(f *Facts) { f.Services = []Service{{Error: "refused"}} }, Warning, "refused"},
	{"services.reachable", "one was not tried", func(f *Facts) { f.Services = []Service{{Skipped: "a proxy"}} }, Unknown, "a proxy"},
	{"group.members", "nobody runs", members(), OK, "no worker is running"},
	{"registry.reachable", "its trust store is missing", func(f *Facts) { f.Registries[0] = Registry{ID: "main", Error: "no file"} }, Broken, "no file"},
	{"registry.reachable", "it is away", func(f *Facts) { f.Registries[0].URLs[0].Error = "refused" }, Broken, "registry main: http://r: refused"},
	{"registry.reachable", "one URL is away", func(f *Facts) {
		f.Registries[0].URLs = append(f.Registries[0].URLs, RegistryURL{"http://s", "refused"})
	}, Warning, "http://s: refused"},
	{"registry.subjects", "no topic is given", func(f *Facts) { f.Registries[0].Unnamed = []string{"egress a/b"} }, Unknown, "--topic"},
	{"registry.subjects", "an ingress has none", subject(Subject{Use: Read, Missing: true}), Unknown, "may use other subjects"},
	{"registry.subjects", "an ingress may not read it", subject(Subject{Use: Read, Error: "status 403"}), Unknown, "status 403"},
	{"registry.subjects", "that of an ingress is not valid", subject(Subject{Use: Read, Unusable: "too deep"}), Warning, "too deep"},
	{"registry.subjects", "one of several egresses has none", subject(Subject{Use: MaybeWritten, Missing: true}), Warning, "register a schema"},
	{"registry.subjects", "an egress has none", subject(Subject{Use: Written, Missing: true}), Broken, "not in registry main"},
	{"registry.subjects", "an egress may not read it", subject(Subject{Use: Written, Error: "status 403"}), Broken, "status 403"},
	{"workflows.topic", "all is well", runs(func(*Topic) {}), OK, "app-runs: has its replicas"},
	{"workflows.topic", "it will be created", runs(func(t *Topic) { t.Exists = false }), OK, "when the first run"},
	{"workflows.topic", "it may not be created", both(runs(func(t *Topic) { t.Exists = false }), ordinaryUser), Unknown, "--create --workflows"},
	{"workflows.topic", "it may not be described", runs(func(t *Topic) { t.Error = "TOPIC_AUTHORIZATION_FAILED" }), Unknown, "leave no history"},
	{"workflows.topic", "it may not be written", runs(func(t *Topic) { t.Operations = forget(kmsg.ACLOperationWrite) }), Warning, "lacks Write"},
	{"workflows.topic", "it is the user's", runs(func(t *Topic) { t.Partitions = 4 }), Unknown, "another purpose"},
	{"workflows.topic", "it has one replica", runs(func(t *Topic) { t.Replication = 1 }), Warning, "has 1 replica"},
	{"recording.topic", "there is no module", func(f *Facts) { f.Bare = true }, Unknown, "not known"},
	{"recording.topic", "all is well", recorded(func(*Topic) {}), OK, "app-recorded-calls: has its partitions"},
	{"recording.topic", "it will be created", recorded(func(t *Topic) { t.Exists = false }), OK, "the first worker creates it"},
	{"recording.topic", "it may not be created", both(recorded(func(t *Topic) { t.Exists = false }), ordinaryUser), Unknown, "topics --create"},
	{"recording.topic", "nobody tells whether it may be created", both(recorded(func(t *Topic) { t.Exists = false }),
		func(f *Facts) { f.ClusterOperations = Operations{} }), Unknown, "whether this user may create it"},
	{"recording.topic", "it may not be described", recorded(func(t *Topic) { t.Error = "TOPIC_AUTHORIZATION_FAILED" }), Warning, "--operation Write"},
	{"recording.topic", "it may not be written", recorded(func(t *Topic) { t.Operations = forget(kmsg.ACLOperationWrite) }), Warning, "lacks Write: no calls"},
	{"recording.topic", "it may not be read", recorded(func(t *Topic) { t.Operations = forget(kmsg.ACLOperationRead) }), Warning, "lacks Read: workers cannot show"},
	{"recording.topic", "rights are not told", recorded(func(t *Topic) { t.Operations = Operations{} }), Unknown, "does not report"},
	{"recording.topic", "it has too few partitions", recorded(func(t *Topic) { t.Partitions = 1 }), Warning, "--partitions 4"},
	{"recording.topic", "it has one replica", recorded(func(t *Topic) { t.Replication = 1 }), Warning, "has 1 replica, and the changelog 3"},
	{"recording.topic", "a partition has no leader", recorded(func(t *Topic) { t.Leaderless = 1 }), Warning, "1 partition has no leader"},
	{"endpoints.reachable", "a canary is away", func(f *Facts) { f.Endpoints[0].Error, f.Endpoints[0].Canary = "refused", true }, Warning,
		"canary of a/*: http://a: refused (start the canary"},
	{"endpoints.reachable", "there is no module", func(f *Facts) { f.Bare, f.Endpoints = true, []Endpoint{} }, Unknown, "not known"},
	{"endpoints.reachable", "they were not tried", func(f *Facts) { f.Endpoints = nil }, Unknown, "not checked"},
	{"endpoints.reachable", "one is away", func(f *Facts) { f.Endpoints[0].Error = "refused" }, Warning, "a/*: http://a: refused"},
	{"endpoints.reachable", "TLS is in doubt", func(f *Facts) { f.Endpoints[0].Unchecked = "no client_cert" }, Unknown, "no client_cert"},
	{"endpoints.reachable", "one speaks TLS", func(f *Facts) { f.Endpoints[0].TLS = "TLS 1.3" }, OK, "connected, TLS 1.3"},
}

// audit gives the application a topic of its operators' changes.
func audit(t Topic) func(*Facts) {
	t.Name = "app-admin-audit"
	return func(f *Facts) { f.Audit = &t }
}

// recorded gives the application a topic of recorded calls that is like the changelog, but for a change.
func recorded(change func(*Topic)) func(*Facts) {
	return func(f *Facts) {
		t := *f.Topics[f.Changelog]
		t.Name, f.Recorded = "app-recorded-calls", &t
		change(&t)
	}
}

// runs gives the application a topic of runs as workers create it, but for a change.
func runs(change func(*Topic)) func(*Facts) {
	return func(f *Facts) {
		t := *f.Topics[f.Changelog]
		t.Name, t.Partitions, f.Runs = "app-runs", 1, &t
		change(&t)
	}
}

func elsewhere(e OtherCluster) func(*Facts) {
	return func(f *Facts) { f.OtherCluster = []OtherCluster{e} }
}

// at gives a broker another address.
func at(address string) func(*Facts) { return func(f *Facts) { f.Brokers[1].Address = address } }

func compactedByTime(lag string) func(*Facts) {
	return func(f *Facts) {
		f.ByTime = true
		topic("orders", "cleanup.policy", "compact")(f)
		topic("orders", "min.compaction.lag.ms", lag)(f)
	}
}

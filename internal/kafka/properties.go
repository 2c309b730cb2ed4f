package kafka

import (
	"maps"
	"math"
	"time"
)

// Reasons that several properties share.
const (
	ownSecrets   = "${NAME}, ${env:NAME}, ${file:PATH:KEY} and ${directory:PATH:FILE} work without it"
	javaClass    = "it names a Java class"
	ownRetries   = "the worker retries by its own rules"
	ownMetrics   = "metrics are served for Prometheus on the admin address"
	ownGroup     = "the worker runs its own group protocol"
	ownBounds    = "limits in the document statefun-kafka.v1/application bound memory"
	ownPartition = "keyed records go where Kafka's default partitioner puts them"
	ownFetches   = "the worker fetches in sizes of its own"
	ownTxn       = "effects commit in the worker's own transactions"
	byteRecords  = "records are bytes for the worker"
)

// rules has every property of Kafka's Java consumer and producer that we know of.
var rules = join(clientProperties, securityProperties, tlsProperties, saslProperties)

func join(tables ...map[string]rule) map[string]rule {
	all := map[string]rule{}
	for _, table := range tables {
		maps.Copy(all, table)
	}
	return all
}

// clientProperties are all but those of login and encryption, which sasl.go and tls.go have.
var clientProperties = map[string]rule{
	// Connection.
	"bootstrap.servers":                        {side: both, use: servers},
	"client.id":                                {side: both, use: clientID},
	"client.rack":                              {side: reading, use: rack},
	"client.dns.lookup":                        ignored(both, "all addresses of a name are tried"),
	"connections.max.idle.ms":                  {side: both, use: idleTimeout},
	"request.timeout.ms":                       milliseconds(both, 100*time.Millisecond, 15*time.Minute, requestTimeout),
	"socket.connection.setup.timeout.ms":       milliseconds(both, time.Millisecond, longestWire, dialTimeout),
	"socket.connection.setup.timeout.max.ms":   ignored(both, ownRetries),
	"metadata.max.age.ms":                      milliseconds(both, 10*time.Millisecond, time.Hour, metadataAge),
	"metadata.max.idle.ms":                     ignored(writing, "topics are looked up when they are needed"),
	"metadata.recovery.strategy":               ignored(both, ownRetries),
	"metadata.recovery.rebootstrap.trigger.ms": ignored(both, ownRetries),
	"reconnect.backoff.ms":                     ignored(both, ownRetries),
	"reconnect.backoff.max.ms":                 ignored(both, ownRetries),
	"retry.backoff.ms":                         ignored(both, ownRetries),
	"retry.backoff.max.ms":                     ignored(both, ownRetries),
	"retries":                                  ignored(writing, ownRetries),
	"default.api.timeout.ms":                   ignored(reading, ownRetries),
	"receive.buffer.bytes":                     ignored(both, "the operating system chooses it"),
	"send.buffer.bytes":                        ignored(both, "the operating system chooses it"),
	"interceptor.classes":                      ignored(both, javaClass),
	"config.providers":                         ignored(both, ownSecrets),
	"metric.reporters":                         ignored(both, ownMetrics),
	"metrics.num.samples":                      ignored(both, ownMetrics),
	"metrics.recording.level":                  ignored(both, ownMetrics),
	"metrics.sample.window.ms":                 ignored(both, ownMetrics),
	"auto.include.jmx.reporter":                ignored(both, ownMetrics),
	"enable.metrics.push":                      ignored(both, ownMetrics),

	// Consumer.
	"group.id":                      {side: reading}, // consumerGroupId or the application id stands for it
	"auto.offset.reset":             {side: reading}, // the module has warned: autoOffsetResetPosition wins
	"isolation.level":               fixed(reading, "read_committed", "a record of an aborted transaction must have no effect", "read_uncommitted"),
	"enable.auto.commit":            fixed(reading, "false", "positions commit together with the effects", "true"),
	"auto.commit.interval.ms":       ignored(reading, "positions commit together with the effects"),
	"session.timeout.ms":            {side: reading, use: sessionTimeout},
	"heartbeat.interval.ms":         ignored(reading, "heartbeats are frequent because a planned move of partitions waits for one"),
	"max.poll.interval.ms":          ignored(reading, "reading never waits for a function"),
	"max.poll.records":              ignored(reading, ownBounds),
	"partition.assignment.strategy": ignored(reading, ownGroup),
	"group.instance.id":             ignored(reading, "the worker's own id stands for it"),
	"group.protocol":                ignored(reading, ownGroup),
	"group.remote.assignor":         ignored(reading, ownGroup),
	"exclude.internal.topics":       ignored(reading, "topics are read by name"),
	"allow.auto.create.topics":      ignored(reading, "topics are never created by reading them"),
	"check.crcs":                    ignored(reading, "checksums are always checked"),
	"fetch.min.bytes":               size(reading, 0, math.MaxInt32, fetchMinBytes),
	"fetch.max.bytes":               noUse(size(reading, 1, largestBatch, fetchMaxBytes), ownFetches),
	"fetch.max.wait.ms":             milliseconds(reading, 0, longestWire, fetchMaxWait),
	"max.partition.fetch.bytes":     noUse(size(reading, 1, largestBatch, fetchPartitionBytes), ownFetches),
	"key.deserializer":              ignored(reading, byteRecords),
	"value.deserializer":            ignored(reading, byteRecords),

	// Producer.
	"acks":               must(writing, "a transaction needs every in-sync replica", "all", "-1"),
	"enable.idempotence": fixed(writing, "true", "a transaction needs it", "false"),
	"linger.ms": noUse(milliseconds(writing, 0, time.Minute, linger),
		"the worker does not wait before it sends; only what a Go program appends to its ingresses waits so long"),
	"max.request.size":                         size(writing, 512, largestBatch, maxRequestSize),
	"compression.type":                         {side: writing, use: compression},
	"compression.gzip.level":                   ignored(writing, "each codec runs at its default level"),
	"compression.lz4.level":                    ignored(writing, "each codec runs at its default level"),
	"compression.zstd.level":                   ignored(writing, "each codec runs at its default level"),
	"batch.size":                               ignored(writing, "a batch grows while the one before it is under way"),
	"buffer.memory":                            ignored(writing, ownBounds),
	"delivery.timeout.ms":                      ignored(writing, ownTxn+", and these have a time-out"),
	"max.block.ms":                             ignored(writing, ownBounds),
	"max.in.flight.requests.per.connection":    ignored(writing, "records of a partition are always kept in order"),
	"transactional.id":                         ignored(writing, ownTxn),
	"transaction.timeout.ms":                   ignored(writing, ownTxn),
	"transaction.two.phase.commit.enable":      ignored(writing, ownTxn),
	"partitioner.class":                        ignored(writing, ownPartition),
	"partitioner.ignore.keys":                  ignored(writing, ownPartition),
	"partitioner.adaptive.partitioning.enable": ignored(writing, ownPartition),
	"partitioner.availability.timeout.ms":      ignored(writing, ownPartition),
	"key.serializer":                           ignored(writing, byteRecords),
	"value.serializer":                         ignored(writing, byteRecords),

	// Flink's connector.
	"flink.partition-discovery.interval-millis": ignored(reading, "new partitions are found with the cluster's metadata"),
}

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// kind is what brokers the suite runs on.
type kind struct {
	name     string
	version  string
	brokers  int
	weight   int // its part of the runs
	features map[string]int
	filter   proxy.Filter // between workers and brokers
	racks    bool         // see addRacks
}

// sharesEpochs reports whether the transactions of a producer have one epoch, as before transaction.version 2.
func (k kind) sharesEpochs() bool {
	return k.version == realkafka.Version3 || k.features["transaction.version"] == 1
}

// kinds are the brokers of the suite: each protocol of transactions on the newest Kafka, one version in between, and the
// oldest; each version also as three. The newest also looks to workers like other services: one without topic
// ids, and two that refuse settings of topics. Its clusters of three come last; see parts.
var kinds = []kind{
	{name: realkafka.Version4, version: realkafka.Version4, brokers: 1, weight: 4},
	{name: realkafka.Version4 + "-tv1", version: realkafka.Version4, brokers: 1, weight: 3, features: map[string]int{"transaction.version": 1}},
	{name: realkafka.Version41, version: realkafka.Version41, brokers: 1, weight: 4},
	{name: realkafka.Version3, version: realkafka.Version3, brokers: 1, weight: 3},
	{name: realkafka.Version4 + "-noids", version: realkafka.Version4, brokers: 1, weight: 3, filter: withoutIDs},
	{name: realkafka.Version4 + "-limits", version: realkafka.Version4, brokers: 1, weight: 3, filter: proxy.Filter{Refuse: silent.Refuse}},
	{name: realkafka.Version3 + "x3", version: realkafka.Version3, brokers: 3, weight: 2},
	{name: realkafka.Version41 + "x3", version: realkafka.Version41, brokers: 3, weight: 2},
	{name: realkafka.Version4 + "x3", version: realkafka.Version4, brokers: 3, weight: 3},
	{name: realkafka.Version4 + "x3-limits", version: realkafka.Version4, brokers: 3, weight: 3, filter: proxy.Filter{Refuse: small.Refuse}},
}

func kindNames() (names []string) {
	for _, k := range kinds {
		names = append(names, k.name)
	}
	return names
}

func findKind(name string) (kind, error) {
	at := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })
	if at < 0 {
		return kind{}, fmt.Errorf("no broker is called %q: there are %s", name, strings.Join(kindNames(), ", "))
	}
	return kinds[at], nil
}

// mostWorkers is how many workers a run may have; each has its own proxies to the brokers.
const mostWorkers = 4

// cluster is one broker or several, with proxies for each worker. The suite itself connects without a proxy.
type cluster struct {
	kind            kind
	brokers         *realkafka.Cluster
	workerProxies   []brokerProxies
	operatorProxies brokerProxies // for the commands that an operator runs
	replicaProxies  brokerProxies // between the brokers, if they have racks
	controllerProxy *proxy.Proxy  // between several brokers and their controller
	dir             string
	dialer          directDialer
	client          *kgo.Client // puts records on the partition that they name
	admin           *kadm.Client

	away   sync.Mutex // held by the one fault that takes brokers away
	moving sync.Mutex // held while partitions are given to other brokers

	starting  atomic.Bool // a broker starts
	noMarkers atomic.Bool // see plan.NoMarkers

	mu       sync.Mutex
	troubles int       // faults of broker or network under way
	calm     time.Time // when the last of them ended
}

// startCluster starts the brokers in folders below dir.
func startCluster(ctx context.Context, k kind, dir string) (_ *cluster, err error) {
	c := &cluster{kind: k}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	if dir, err = os.MkdirTemp(dir, "kafka-"+k.name+"-"); err != nil {
		return nil, fmt.Errorf("make a folder for the brokers: %w", err)
	}
	c.dir = dir
	nodes := make([]realkafka.Options, k.brokers)
	for i := range nodes {
		nodes[i] = realkafka.Options{Version: k.version, Dir: filepath.Join(dir, fmt.Sprint(i+1)), Features: k.features, Properties: k.properties()}
	}
	k.filter.Change = map[kmsg.Key]func(kmsg.Response){kmsg.ApiVersions: c.hideMarkers}
	for i := range mostWorkers {
		proxies, err := startProxies(i, nodes, k.filter)
		c.workerProxies = append(c.workerProxies, proxies)
		if err != nil {
			return nil, err
		}
	}
	if c.operatorProxies, err = startProxies(mostWorkers, nodes, k.filter); err != nil {
		return nil, err
	}
	if k.racks {
		if err := c.addRacks(nodes); err != nil {
			return nil, err
		}
	}
	if c.brokers, err = c.startBrokers(ctx, nodes); err != nil {
		return nil, err
	}
	if c.client, err = c.newProducer(); err != nil {
		return nil, err
	}
	c.admin = kadm.NewClient(c.client)
	return c, nil
}

// hideMarkers takes WriteTxnMarkers out of the requests that a broker offers, in the runs that are to lack it.
func (c *cluster) hideMarkers(r kmsg.Response) {
	if versions := r.(*kmsg.ApiVersionsResponse); c.noMarkers.Load() {
		versions.ApiKeys = slices.DeleteFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == kmsg.WriteTxnMarkers.Int16() })
	}
}

// properties are the settings of the brokers.
func (k kind) properties() map[string]string {
	all := map[string]string{
		// The sessions of the consumer protocol are the broker's to set.
		"group.consumer.session.timeout.ms":        fmt.Sprint(sessionTimeout.Milliseconds()),
		"group.consumer.min.session.timeout.ms":    fmt.Sprint(sessionTimeout.Milliseconds()),
		"group.consumer.heartbeat.interval.ms":     "300",
		"group.consumer.min.heartbeat.interval.ms": "300",

		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found": "true",
		"auto.leader.rebalance.enable":   "false", // it would move the leaders that a fault has placed
		"num.network.threads":            "1",     // for each of six listeners

		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000", // so that a transaction times out within the long outage
	}
	if k.brokers == 1 {
		all["broker.session.timeout.ms"] = "3000" // every restart waits for so long
	}
	return all
}

// startBrokers gives several brokers a controller of their own, behind a proxy.
func (c *cluster) startBrokers(ctx context.Context, nodes []realkafka.Options) (*realkafka.Cluster, error) {
	if len(nodes) == 1 {
		return realkafka.StartCluster(ctx, nodes...)
	}
	port, err := realkafka.FreePort()
	if err != nil {
		return nil, err
	}
	if c.controllerProxy, err = proxy.ListenKafka(fmt.Sprintf("127.0.0.1:%d", port), proxy.Filter{}); err != nil {
		return nil, err
	}
	controller := realkafka.Controller{Dir: filepath.Join(c.dir, "controller"), Port: port, Advertised: c.controllerProxy.Addr()}
	return realkafka.StartWithController(ctx, controller, nodes...)
}

// newProducer opens a client for the load.
func (c *cluster) newProducer() (*kgo.Client, error) {
	addrs := c.addrs()
	client, err := kgo.NewClient(kgo.SeedBrokers(addrs...), c.dialer.option(), kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.AlwaysRetryEOF()) // a broker that goes away is no fault of the load
	if err != nil {
		return nil, fmt.Errorf("open a client of %v: %w", addrs, err)
	}
	return client, nil
}

// addrs are the addresses of the brokers, with no proxy between.
func (c *cluster) addrs() []string { return strings.Split(c.brokers.Addr(), ",") }

func (c *cluster) close() {
	if c.client != nil {
		c.client.Close()
	}
	for _, proxies := range append(c.workerProxies, c.operatorProxies, c.replicaProxies) {
		proxies.close()
	}
	if c.controllerProxy != nil {
		c.controllerProxy.Close()
	}
	if c.brokers != nil {
		_ = c.brokers.Kill()
	}
}

// disturb notes that broker or network are not what workers may count on; calm ends it.
func (c *cluster) disturb() (calm func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.troubles++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.troubles--
		c.calm = time.Now()
	}
}

// disturbed says whether there was trouble at some time since.
func (c *cluster) disturbed(since time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.troubles > 0 || c.calm.After(since)
}

// setNetwork changes the network of all workers.
func (c *cluster) setNetwork(w proxy.Network) {
	for _, proxies := range c.workerProxies {
		proxies.setNetwork(w)
	}
}

// without ends a broker, waits for as long as meanwhile takes, and runs it again. The caller holds away.
func (c *cluster) without(ctx context.Context, id int32, end func(*realkafka.Broker) error, meanwhile func()) error {
	defer c.disturb()()
	b := c.brokers.Broker(id)
	if err := end(b); err != nil {
		return err
	}
	meanwhile()
	return c.restart(ctx, id)
}

// restart runs a broker again that has ended. The caller holds away.
func (c *cluster) restart(ctx context.Context, id int32) error {
	c.starting.Store(true)
	defer c.starting.Store(false)
	return c.brokers.Broker(id).Restart(ctx)
}

// stall lets a broker stand still for as long as meanwhile takes. The caller holds away.
func (c *cluster) stall(id int32, meanwhile func()) error {
	defer c.disturb()()
	defer c.avoid(id)()
	b := c.brokers.Broker(id)
	if err := b.Stall(); err != nil {
		return err
	}
	meanwhile()
	return b.Resume()
}

// createTopics makes topics with as many copies as the cluster gives by itself, and waits until they have leaders.
func (c *cluster) createTopics(ctx context.Context, partitions map[string]int32) error {
	for name, n := range partitions {
		answer, err := c.admin.CreateTopic(ctx, n, -1, nil, name)
		if err = errors.Join(err, answer.Err); err != nil {
			return fmt.Errorf("create topic %s: %w", name, err)
		}
	}
	for name, n := range partitions {
		for !c.usable(ctx, name, n) {
			if !process.Pause(ctx, 20*time.Millisecond) {
				return fmt.Errorf("wait for topic %s to have leaders: %w", name, ctx.Err())
			}
		}
	}
	return nil
}

func (c *cluster) usable(ctx context.Context, name string, partitions int32) bool {
	ends, err := c.admin.ListEndOffsets(ctx, name)
	return err == nil && ends.Error() == nil && len(ends[name]) == int(partitions)
}

// deleteTopics removes the topics of an application, so that a broker of many runs stays fast.
func (c *cluster) deleteTopics(ctx context.Context, prefix string) error {
	all, err := c.admin.ListTopics(ctx)
	if err != nil {
		return fmt.Errorf("list topics: %w", err)
	}
	var names []string
	for _, name := range all.Names() {
		if strings.HasPrefix(name, prefix+"-") {
			names = append(names, name)
		}
	}
	deleted, err := c.admin.DeleteTopics(ctx, names...)
	if err = errors.Join(err, deleted.Error()); err != nil {
		return fmt.Errorf("delete the topics of %s: %w", prefix, err)
	}
	return nil
}

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// clusterOptions describe the Kafka cluster that the benchmark starts.
type clusterOptions struct {
	Replicas  int
	RoundTrip time.Duration
	Requests  bool
}

func (o *clusterOptions) add() {
	flag.IntVar(&o.Replicas, "replicas", 1, "brokers, and replicas of each partition: 1, 2 or 3")
	flag.DurationVar(&o.RoundTrip, "round-trip", 0, "round trip between clients and brokers, and between brokers")
	flag.BoolVar(&o.Requests, "requests", false, "count each system's requests to Kafka, as --round-trip does too; the proxy for that takes processor time")
}

func (o *clusterOptions) check(given string) error {
	if o.Replicas < 1 || o.Replicas > 3 || o.RoundTrip < 0 {
		return errors.New("--replicas must be 1, 2 or 3, and --round-trip at least 0")
	}
	if given != "" && (o.Replicas > 1 || o.proxied()) {
		return errors.New("--replicas, --round-trip and --requests need the benchmark's own brokers: leave --brokers out")
	}
	return nil
}

func (o *clusterOptions) proxied() bool { return o.RoundTrip > 0 || o.Requests }

// Behind the network, a broker has three listeners, so that only the system's requests are counted.
const (
	systemListener  = "SYSTEM"
	checkerListener = "CHECKER"
	replicaListener = "REPLICAS"
)

// startCluster starts the brokers. The network has no delay yet, so that they are warm sooner.
func (l *lab) startCluster(ctx context.Context, o options) error {
	nodes := make([]realkafka.Options, o.Replicas)
	for i := range nodes {
		nodes[i] = realkafka.Options{
			Version: o.Kafka, Dir: filepath.Join(l.dir, fmt.Sprint("kafka-", i+1)),
			Sustained: o.Replicas == 1, // The full compilers of several JVMs would occupy a small machine for most of a run.
			Properties: map[string]string{
				"log.segment.delete.delay.ms": "200", // The files of a deleted topic go before the next run is measured.
			},
		}
		if !o.proxied() {
			continue
		}
		if err := l.putBehindNetwork(&nodes[i]); err != nil {
			return err
		}
	}
	cluster, err := realkafka.StartCluster(ctx, nodes...)
	if err != nil {
		return err
	}
	l.cluster, l.version = cluster.Brokers(), cluster.Broker(1).Version()
	if !o.proxied() {
		l.brokers, l.uncounted = l.cluster[0].Addr(), l.cluster[0].Addr()
	}
	return nil
}

// putBehindNetwork gives a broker its listeners, and makes it the one that clients connect to first.
func (l *lab) putBehindNetwork(node *realkafka.Options) error {
	addresses := map[string]string{}
	for _, name := range []string{systemListener, checkerListener, replicaListener} {
		port, err := realkafka.FreePort()
		if err != nil {
			return err
		}
		if addresses[name], err = l.network.listen(fmt.Sprint("127.0.0.1:", port), name == systemListener); err != nil {
			return err
		}
		node.Listeners = append(node.Listeners, realkafka.Listener{Name: name, Port: port, Advertised: addresses[name]})
	}
	node.Properties["inter.broker.listener.name"] = replicaListener
	l.brokers, l.uncounted = addresses[systemListener], addresses[checkerListener]
	return nil
}

// eachBroker does something with all brokers that the benchmark has started.
func (l *lab) eachBroker(do func(*realkafka.Broker) error) (err error) {
	for _, b := range l.cluster {
		err = errors.Join(err, do(b))
	}
	return err
}

// brokerCPU is the processor time that the benchmark's own brokers have used so far, and the part
// of it in which they have compiled.
func (l *lab) brokerCPU() (all, compiler time.Duration) {
	for _, b := range l.cluster {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", b.PID()))
		if _, cpu, err := parseStat(string(stat)); err == nil {
			all, compiler = all+cpu, compiler+compiling(b.PID())
		}
	}
	return all, compiler
}

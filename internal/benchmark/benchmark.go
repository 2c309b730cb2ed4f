// Package benchmark measures the functions of a module on the cluster of its user.
//
// It runs the module as an application of its own, in this process: with topics that it creates and removes, and with an
// empty state. So the topics, the state and the consumer group of the real application are left alone. The functions are the
// real ones, though, and do what they always do.
//
//	module.go    the module of such an application
//	topics.go    its topics, and what an interrupted benchmark left
//	load.go      the records that it gets
//	sample.go    records of a real topic, to copy
//	measure.go   what the worker's metrics say
package benchmark

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/steps"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Config says what is measured, and how.
type Config struct {
	Module *module.Module
	// Topic is the ingress topic whose records the functions get.
	Topic string
	// Records are sent again and again: with their keys, or with the keys of IDs function instances if that is not 0.
	Records []*kgo.Record
	IDs     int
	// Keys are those of the ids, for a topic whose keys have a schema.
	Keys [][]byte
	// Backlog is how many records wait when throughput is measured.
	Backlog int
	// Rate is how many records come each second while latency is measured; 0: half of the throughput, up to 1,000.
	Rate int
	// For bounds how long each of the two is measured.
	For time.Duration
	// Tell is called with what happens next.
	Tell func(string)
	Log  *slog.Logger
	// These are those of worker.Config.
	Functions     invoker.Function
	Steps         *steps.Server
	ClientOptions []kgo.Opt
	Dial          func(ctx context.Context, network, address string) (net.Conn, error)
}

// Run measures throughput and then latency. It removes its topics also if ctx ends. If something is measured when it fails or ctx ends,
// there are both a report and an error.
func Run(ctx context.Context, c Config) (*Report, error) {
	partitions, err := c.partitions(ctx)
	if err != nil {
		return nil, err
	}
	report := &Report{Topic: c.Topic}
	c.Tell(fmt.Sprintf("throughput: %d records wait for the functions", c.Backlog))
	drained, err := c.measure(ctx, partitions, c.drain)
	if err != nil {
		return nil, fmt.Errorf("measure the throughput: %w", err)
	}
	report.Throughput = drained.throughput()
	if c.Rate == 0 {
		c.Rate = min(max(int(report.Throughput.RecordsPerSecond/2), 1), mostRate)
	}
	c.Tell(fmt.Sprintf("latency: %d records come each second for %s", c.Rate, c.For))
	steady, err := c.measure(ctx, partitions, c.flow)
	report.Latency = steady.latency(c.Rate)
	if err != nil {
		report.Missing = steady.missing(c.For)
		return report, fmt.Errorf("measure the latency: %w", err)
	}
	return report, nil
}

// mostRate is the highest rate that is chosen for latency if none is given.
const mostRate = 1000

// trial is one worker on topics of its own.
type trial struct {
	Config
	module *module.Module
	client *kgo.Client
	input  string
	// start makes the worker begin.
	start    func()
	registry *prometheus.Registry
}

// measure runs load on an application that is there for this only.
func (c Config) measure(ctx context.Context, partitions int32, load func(context.Context, *trial) (span, error)) (result span, err error) {
	id := newName(c.Module.Application.ID)
	m := own(c.Module, id, c.Topic)
	_, writes, err := kafka.ForModule(m, m.Brokers)
	if err != nil {
		return span{}, err
	}
	client, err := writes.With(c.ClientOptions...).Open(kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
	if err != nil {
		return span{}, err
	}
	defer client.Close()
	defer func() { err = errors.Join(err, removeAfter(ctx, client, id)) }()
	if err := create(ctx, client, partitions, inputOf(id), outputOf(id)); err != nil {
		return span{}, err
	}
	folder, err := os.MkdirTemp("", id+"-")
	if err != nil {
		return span{}, fmt.Errorf("make a state folder: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()

	registry := prometheus.NewRegistry()
	w, err := worker.New(worker.Config{
		Module: m, Brokers: m.Brokers, StateDir: folder, WorkerID: "bench", Logger: c.Log, Registerer: registry,
		Functions: c.Functions, Steps: c.Steps, ClientOptions: c.ClientOptions, Dial: c.Dial,
		Drain: new(time.Duration(0)), // nobody repeats the calls of a measurement that is over
	})
	if err != nil {
		return span{}, err
	}
	working, stop := context.WithCancelCause(ctx)
	began, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		select {
		case <-began:
		case <-working.Done():
			ended <- nil
			return
		}
		err := w.Run(working)
		stop(fmt.Errorf("the worker ended: %w", err))
		ended <- err
	}()
	result, err = load(working, &trial{Config: c, module: m, client: client, input: inputOf(id), start: func() { close(began) }, registry: registry})
	if cause := context.Cause(working); err != nil && cause != nil {
		err = cause
	}
	stop(nil)
	return result, errors.Join(err, <-ended)
}

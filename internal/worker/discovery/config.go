package discovery

import (
	"context"
	"iter"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/commit"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/health"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
)

// Config is what Discoveries are given by the worker.
type Config struct {
	Dedicated []*Dedicated
	Stops     *health.Stops
	Topics    *commit.Topics
	Sizes     *recordsize.Limits // the record size limits of the application's topics
	// TopicsAppear is how long brokers may take to learn of a new topic.
	TopicsAppear time.Duration
	Looks        health.PeriodicJob   // is told the result of each Look
	Waiting      *prometheus.GaugeVec // 1 while an ingress waits for its cluster, by ingress
	Log          *slog.Logger
	Loop         Loop
}

// Loop is the worker's loop. Any goroutine may call Post and Ask. The other methods are for the loop's goroutine.
type Loop interface {
	// Post lets the loop run f.
	Post(f func())
	// Ask lets the loop run f, and returns when it has.
	Ask(ctx context.Context, f func()) error

	// Step describes the loop's present step.
	Step() Step
	// Running yields the task of each running partition, with the sources whose start is committed.
	Running() iter.Seq2[*task.Task, []sources.Source]
	// Runs reports whether a task is that of a running partition.
	Runs(t *task.Task) bool
	// Read begins to read a source of a running task, whose start is now committed.
	Read(t *task.Task, s *task.Source)
	// Retake takes all partitions over again.
	Retake()
	// UpdateReadiness is called when the result of NotReady may have changed.
	UpdateReadiness()
	// Survives reports whether the worker goes on after an error that may come from the cluster, and ends the worker if it does not.
	Survives(err error, atStart bool) bool
	// Fail ends the worker.
	Fail(err error)
}

// Step is the state of the worker in one step of its loop.
type Step struct {
	Now      time.Time
	Epoch    context.Context // ends with an abort or a loss of the partitions
	Started  bool            // the worker's first partitions have all run
	Stopping bool            // only the last commit is left
}

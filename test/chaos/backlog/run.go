package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// topicPartitions differs from the application's partitions, so most records cross to another worker.
const topicPartitions = 4

// A run is one application with its workers.
type run struct {
	*options
	trial
	application string
	client      *kgo.Client
	workers     [3]*process.Worker
	calm        atomic.Bool // no further fault comes

	groups  int                 // of ids; one begins in each round
	late    []bool              // for each round, whether Kafka got its records too long after their time
	outputs map[string][]string // by function and id
}

func (o *options) newRun(t trial) *run {
	return &run{options: o, trial: t, application: fmt.Sprintf("%s-%d", t.name, time.Now().UnixMilli()), outputs: map[string][]string{}}
}

func (r *run) path(name string) string { return filepath.Join(r.dir, r.application+"-"+name) }

func (r *run) play(ctx context.Context) error {
	handler, err := newHandler(r.application)
	if err != nil {
		return err
	}
	functions := httptest.NewServer(handler)
	defer functions.Close()
	if err := r.connect(r.application + "-out"); err != nil {
		return err
	}
	defer r.client.Close()
	topics := []string{r.application + "-out", r.application + "-prices"}
	for _, s := range stories {
		topics = append(topics, r.application+"-"+s.name)
	}
	if err := r.prepare(ctx, moduleText, functions.URL, topics); err != nil {
		return err
	}
	defer func() { _ = r.each(kill) }()
	if err := r.startAll(ctx); err != nil {
		return err
	}
	both, running := errgroup.WithContext(ctx)
	both.Go(func() error { return r.produce(running) })
	both.Go(func() error { return r.disturb(running) })
	if err := both.Wait(); err != nil {
		return err
	}
	r.awaitOutputs(ctx)
	if err := r.finish(ctx); err != nil {
		return err
	}
	return r.check()
}

// finish stops the workers, and reads what else they have written.
func (r *run) finish(ctx context.Context) error {
	if err := r.each((*process.Worker).Stop); err != nil {
		return err
	}
	for r.read(ctx) > 0 { // Duplicates may follow the last output that was awaited.
		process.Pause(ctx, tolerance)
	}
	return nil
}

func (r *run) connect(output string, more ...kgo.Opt) (err error) {
	r.client, err = kgo.NewClient(append(more, kgo.SeedBrokers(r.brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeTopics(output))...)
	return err
}

// prepare writes the module, and creates the topics.
func (r *run) prepare(ctx context.Context, text, url string, topics []string) error {
	module := strings.NewReplacer("APP", r.application, "URL", url, "BROKERS", r.brokers, "ORDER", r.order).Replace(text)
	keepAll := map[string]*string{"retention.ms": new("-1")} // Retention would take records with wrong clocks for old ones.
	created, err := kadm.NewClient(r.client).CreateTopics(ctx, topicPartitions, 1, keepAll, topics...)
	return cmp.Or(err, created.Error(), os.WriteFile(r.path("module.yaml"), []byte(module), 0o644))
}

func kill(w *process.Worker) error {
	if w.Ended() {
		return fmt.Errorf("a worker has ended by itself:\n%s", w.Tail(10))
	}
	w.Kill()
	return nil
}

// each does something to all workers at once.
func (r *run) each(do func(*process.Worker) error) error {
	var all errgroup.Group
	for _, w := range r.workers {
		if w != nil {
			all.Go(func() error { return do(w) })
		}
	}
	return all.Wait()
}

// startAll starts the workers that are down, and waits until all are ready.
func (r *run) startAll(ctx context.Context) error {
	for i, w := range r.workers {
		if w != nil {
			continue
		}
		if err := r.start(i); err != nil {
			return err
		}
	}
	return r.each(func(w *process.Worker) error { return w.AwaitReady(ctx) })
}

func (r *run) start(i int) (err error) {
	name, program := fmt.Sprint("worker-", i), r.worker
	if r.mixed && i == older {
		program = r.earlier
	}
	cmd := exec.Command(program, "run", "--module", r.path("module.yaml"), "--state-dir", r.path(name), "--worker-id", name, "--admin-addr", "127.0.0.1:0")
	r.workers[i], err = process.StartWorker(name, process.LogFile(r.dir, r.application+"-"+name), cmd)
	return err
}

// disturb makes three outages: a clean stop of all workers, a kill of all, and a kill of one. The
// next one may begin while the workers still catch up.
func (r *run) disturb(ctx context.Context) error {
	defer r.calm.Store(true)
	if !r.faults {
		return nil
	}
	random := rand.New(rand.NewPCG(r.seed, 1))
	victim := &r.workers[random.IntN(len(r.workers))]
	outages := []func() error{
		func() error { defer clear(r.workers[:]); return r.each((*process.Worker).Stop) },
		func() error { defer clear(r.workers[:]); return r.each(kill) },
		func() error { w := *victim; *victim = nil; return kill(w) },
	}
	process.Pause(ctx, round)
	for _, i := range random.Perm(len(outages)) {
		process.Pause(ctx, time.Duration(random.Int64N(int64(round)))>>random.IntN(4))
		if err := outages[i](); err != nil {
			return err
		}
		process.Pause(ctx, 3*round)
		if err := r.startAll(ctx); err != nil {
			return err
		}
	}
	return nil
}

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	wideIDs   = 16
	wideSteps = 4000 // records of each id
	// wideGap lies between the records of an id, so that only a wide call has more than one.
	wideGap = time.Minute
	// With so many records in a call, and so slow a server, the backlog lasts for over four minutes.
	wideBatch = 4
	widePause = 250 * time.Millisecond
)

// The places of the two versions in run.workers.
const (
	older = iota
	newer
)

// A wideRun passes one backlog back and forth between the workers of two versions, in wide calls.
type wideRun struct {
	*run
	reached [wideIDs]atomic.Int64 // the latest step that the function has got
	hurry   atomic.Bool
}

func (o *options) playWide(ctx context.Context, t trial) error {
	began, r := time.Now(), &wideRun{run: o.newRun(t)}
	if err := r.play(ctx); err != nil {
		return fmt.Errorf("%s: %w", t.name, err)
	}
	fmt.Printf("backlog in the order of time, %s: good, %d records through take-overs between two versions, %v\n",
		t.name, wideIDs*wideSteps, time.Since(began).Round(time.Second))
	return nil
}

func (r *wideRun) play(ctx context.Context) error {
	functions, err := r.serve()
	if err != nil {
		return err
	}
	defer functions.Close()
	if err := r.connect(r.application + "-out"); err != nil {
		return err
	}
	defer r.client.Close()
	head, _, _ := strings.Cut(moduleText, "    - {topic:")
	text := strings.Replace(head, "{functions:", fmt.Sprintf("{maxNumBatchRequests: %d, functions:", wideBatch), 1) +
		"    - {topic: APP-scans, valueType: io.statefun.types/string, targets: [APP/scans]}\n"
	if err := r.prepare(ctx, text, functions.URL, []string{r.application + "-out", r.application + "-scans"}); err != nil {
		return err
	}
	if err := r.client.ProduceSync(ctx, r.history()...).FirstErr(); err != nil {
		return err
	}
	defer func() { _ = r.each(kill) }()
	for _, step := range []struct {
		name string
		do   func(context.Context, int) error
		who  int
	}{
		{"start the newer worker", r.join, newer},
		{"hand over to the older worker", r.join, older},
		{"make wide calls beside the older worker", r.awaitWideCalls, newer},
		{"kill the newer worker", r.takeOverFrom, newer},
		{"hand over to the newer worker", r.join, newer},
		{"make wide calls after the hand-over", r.awaitWideCalls, newer},
		{"kill the older worker", r.takeOverFrom, older},
		{"read the rest", r.readRest, newer},
	} {
		if err := step.do(ctx, step.who); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	if err := r.finish(ctx); err != nil {
		return err
	}
	return r.check()
}

// serve pauses before the SDK gets a request, because a slow function would take no further records.
func (r *wideRun) serve() (*httptest.Server, error) {
	handler, err := statefun.NewHandler(statefun.Function{
		Type: statefun.TypeName(r.application + "/scans"), States: []statefun.State{kept},
		Invoke: statefun.ByType(statefun.On(statefun.String, func(ctx *statefun.Context, step string) error {
			id, _ := strconv.Atoi(ctx.Self().ID) // history has written both numbers
			n, _ := strconv.ParseInt(step, 10, 64)
			r.reached[id].Store(max(n, r.reached[id].Load()))
			return lastStatus(ctx, step)
		})),
	})
	if err != nil {
		return nil, err
	}
	return httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, in *http.Request) {
		if !r.hurry.Load() {
			process.Pause(in.Context(), widePause)
		}
		handler.ServeHTTP(out, in)
	})), nil
}

// history has the records of an id in one partition, so their order holds in a mixed group too.
func (r *wideRun) history() (records []*kgo.Record) {
	now := time.Now()
	for step := range wideSteps {
		for id := range int32(wideIDs) {
			records = append(records, &kgo.Record{
				Topic: r.application + "-scans", Partition: id % topicPartitions, Timestamp: now.Add(time.Duration(step-wideSteps) * wideGap),
				Key: fmt.Append(nil, id), Value: fmt.Append(nil, step),
			})
		}
	}
	return records
}

func (r *wideRun) outputOf(id int) []string { return r.outputs[fmt.Sprint("scans ", id)] }

// counts returns the records that the function has handled for a worker, and the calls.
func (r *wideRun) counts(who int) (records, calls float64) {
	// In this order, a call between the two looks cannot make narrow calls look wide.
	records, _ = r.workers[who].Metric("statefun_function_inputs_total")
	calls, _ = r.workers[who].Metric("statefun_function_invocations_total")
	return records, calls
}

// await reads outputs until done, and gives up when no more come.
func (r *wideRun) await(ctx context.Context, failure string, done func() bool) error {
	came := 0
	if _, met := wait.Poll(ctx, func() (int, bool) { came += r.read(ctx); return came, done() }); !met {
		return errors.New(failure)
	}
	return nil
}

// join starts a worker, and waits until it has its part of the backlog.
func (r *wideRun) join(ctx context.Context, who int) error {
	if err := r.start(who); err != nil {
		return err
	}
	if err := r.workers[who].AwaitReady(ctx); err != nil {
		return err
	}
	return r.await(ctx, "it makes no calls", func() bool { records, _ := r.counts(who); return records > 0 })
}

// widthSince returns a test of whether a worker's calls from now on have over two records on average.
// A call for each id is added for those that end between two looks.
func (r *wideRun) widthSince(who int) (isWide func() bool) {
	recordsBefore, callsBefore := r.counts(who)
	return func() bool {
		records, calls := r.counts(who)
		return records-recordsBefore > 2*(calls-callsBefore+wideIDs)
	}
}

func (r *wideRun) awaitWideCalls(ctx context.Context, who int) error {
	isWide := r.widthSince(who)
	if !wait.Every(widePause, wait.Patience, func() bool { return ctx.Err() != nil || isWide() }) {
		return errors.New("its calls stay narrow")
	}
	return ctx.Err()
}

// takeOverFrom kills a worker, and waits until each id has output that only the other one can have written.
func (r *wideRun) takeOverFrom(ctx context.Context, who int) error {
	killed := r.workers[who]
	r.workers[who] = nil
	if err := kill(killed); err != nil {
		return err
	}
	var reached [wideIDs]int
	for id := range reached {
		reached[id] = int(r.reached[id].Load())
	}
	return r.await(ctx, "an id does not go on, or its backlog had ended", func() bool {
		for id, step := range reached {
			if len(r.outputOf(id)) <= step+1 {
				return false
			}
		}
		return true
	})
}

// readRest would find fewer than two records in a call if the ids of the other worker stayed narrow.
func (r *wideRun) readRest(ctx context.Context, who int) error {
	isWide := r.widthSince(who)
	r.hurry.Store(true)
	if err := r.await(ctx, "outputs are missing", func() bool {
		for id := range wideIDs {
			if len(r.outputOf(id)) < wideSteps {
				return false
			}
		}
		return true
	}); err != nil {
		return errors.Join(err, r.check())
	}
	if !isWide() {
		return errors.New("too few of its calls are wide")
	}
	return nil
}

func (r *wideRun) check() error {
	for id := range wideIDs {
		before := ""
		for step, got := range r.outputOf(id) {
			if want := fmt.Sprint(step, ":", before); got != want {
				return fmt.Errorf("id %d has the output %s in place of %s", id, got, want)
			}
			before = strconv.Itoa(step)
		}
		if n := len(r.outputOf(id)); n != wideSteps {
			return fmt.Errorf("id %d has %d outputs for %d records", id, n, wideSteps)
		}
	}
	return nil
}

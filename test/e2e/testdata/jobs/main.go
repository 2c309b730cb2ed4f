// Command jobs is jobs.py in Go, without the step that hangs.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

var folder = os.Getenv("STEPS_FOLDER")

func exists(name string) bool {
	_, err := os.Stat(filepath.Join(folder, name))
	return err == nil
}

// note reports whether it is the first event of the run.
func note(run, event string) (isFirst bool) {
	isFirst = !exists(run)
	file, err := os.OpenFile(filepath.Join(folder, run), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	defer file.Close()
	fmt.Fprintln(file, event)
	return isFirst
}

func long(_ context.Context, run string) error {
	for note(run, "begin"); !exists("allowed"); {
		time.Sleep(50 * time.Millisecond)
	}
	return nil
}

func crash(_ context.Context, run string) error {
	if isFirst := note(run, "begin"); run == "once" && !isFirst {
		return nil
	}
	return syscall.Kill(os.Getpid(), syscall.SIGKILL)
}

func train(ctx context.Context, run string) error {
	defer note(run, "end")
	if note(run, "begin") {
		<-ctx.Done()
	}
	return ctx.Err()
}

type Job struct {
	Long    workflow.Action[string] `step:"long,attempts=1,concurrent=1"`
	Crash   workflow.Action[string] `step:"crash,attempts=1,losses=2"`
	Train   workflow.Action[string] `step:"train,attempts=1,cancellable"`
	Results workflow.Out[string]    `topic:"${TOPIC_PREFIX}results"`
}

func (j *Job) Run(ctx *workflow.Context, step string) error {
	steps := map[string]workflow.Action[string]{"long": j.Long, "crash": j.Crash, "train": j.Train}
	if steps[step].Run(ctx, ctx.ID()) != nil {
		return j.Results.Publish(ctx, "failed")
	}
	return j.Results.Publish(ctx, "done")
}

func main() {
	job := Job{Long: workflow.Act(long), Crash: workflow.Act(crash), Train: workflow.Act(train)}
	sf.Main(sf.New("jobs", sf.Options{BacklogOrder: sf.ByArrival}, workflow.Func("job", job, sf.In[string]{Topic: os.Getenv("TOPIC_PREFIX") + "jobs"})))
}

package health

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

func TestOnlyFailuresThatLastAndGoOnAreAHindrance(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failures     int
		every, quiet time.Duration
		want         int
	}{
		"for ten seconds":     {11, time.Second, 0, 1},
		"for nine seconds":    {10, time.Second, 0, 0},
		"only twice":          {2, time.Minute, 0, 0},
		"once a minute":       {3, time.Minute, time.Minute, 1},
		"too far apart":       {5, retryGap + time.Second, 0, 0},
		"the next is overdue": {20, time.Second, 3 * time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := NewRetries()
			for range c.failures {
				time.Sleep(c.every)
				r.Note(retried.Failure{Job: "read a topic"})
			}
			if list := r.Hindrances("a", time.Now().Add(c.quiet)); len(list) != c.want {
				t.Errorf("%s: %+v, want %d hindrances", name, list, c.want)
			}
		})
	}
}

func TestAStallIsExplainedByKafkasWordsAlone(t *testing.T) {
	t.Parallel()
	denied, words := fmt.Errorf("record of Ada: %w", kerr.TopicAuthorizationFailed), kerr.TopicAuthorizationFailed.Error()
	for f, want := range map[retried.Failure]string{
		{Job: "read", Topic: "in", Err: denied}:          "the worker could not read: topic in: " + words,
		{Job: "sweep", Err: denied, ErrTopic: "out"}:     "the worker could not sweep: " + words + ": topic out",
		{Job: "read", Err: errors.New("Ada")}:            "",
		{Job: "deliver", Err: denied, Independent: true}: "",
	} {
		r, now := NewRetries(), time.Now()
		r.Note(f)
		if got := r.Refused(now); got != want {
			t.Errorf("%+v: %q, want %q", f, got, want)
		}
	}
}

func TestAPeriodicJobTellsOfItsSecondFailureInARow(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	broken, outage, reports := errors.New("broken"), false, 0
	job := PeriodicJob{
		Log: slog.New(slog.NewTextHandler(&log, nil)), Retries: func(retried.Failure) { reports++ }, Warning: "it failed", Outage: func() bool { return outage },
	}
	for i, step := range []struct {
		err    error
		outage bool
		want   int
	}{
		{broken, false, 0}, {nil, false, 0}, {broken, false, 0}, {broken, true, 0}, {broken, true, 0}, {broken, false, 0}, {broken, false, 1}, {broken, false, 2},
	} {
		outage = step.outage
		job.Ended(step.err)
		if lines := strings.Count(log.String(), "it failed"); lines != step.want || reports != step.want {
			t.Fatalf("%d lines and %d reports after step %d, want %d", lines, reports, i, step.want)
		}
	}
}

func TestJobsAreCountedApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := NewRetries(), time.Now()
		for i := range minRetries {
			r.Note(retried.Failure{Job: "read a topic"})
			r.Note(retried.Failure{Job: fmt.Sprint("deliver to ", i)})
			time.Sleep(control.LongWait)
		}
		list := r.Hindrances("a", time.Now())
		if len(list) != 1 || list[0].What != "worker a could not read a topic, again and again" || !list[0].Since.Equal(began) {
			t.Errorf("%+v", list)
		}
	})
}

func TestTheTimeBetweenTwoOutagesDoesNotProlongTheProblem(t *testing.T) {
	for _, knowsOfSuccess := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := NewRetries()
			for range 2 {
				time.Sleep(80 * time.Second)
				for i := range minRetries {
					time.Sleep(2 * time.Second)
					r.Note(retried.Failure{Job: "read a topic", First: knowsOfSuccess && i == 0})
				}
			}
			if !knowsOfSuccess {
				time.Sleep(2 * control.LongWait)
			}
			if list := r.Hindrances("a", time.Now()); len(list) > 0 {
				t.Errorf("%+v", list)
			}
		})
	}
}

package health

import (
	"log/slog"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
)

// PeriodicJob logs and reports the failures of work that the worker repeats by itself. It is silent during an outage of the brokers, which
// readiness reports already.
type PeriodicJob struct {
	Log     *slog.Logger
	Retries retried.Reporter
	Job     string      // names the job in the status, as in retried.Failure
	Warning string      // is the message in the log
	Outage  func() bool // reports whether the group cannot be reached

	failed bool // the last run failed although the group was reachable
}

// Ended records the result of a run, and warns from the second failure in a row. A single failure may be the first sign of an outage, which the
// group's client notices only some seconds later.
func (j *PeriodicJob) Ended(err error) {
	again := j.failed
	j.failed = err != nil && !j.Outage()
	if again && j.failed {
		j.Retries.Report(retried.Failure{Job: j.Job, Err: err})
		j.Log.Warn(j.Warning, "error", err)
	}
}

// Package retried lets a job report that it has failed and will try again.
//
// In a worker the reports go to health.Retries, which makes the problems of kind "retrying" in the status. The log has no part in that, so a job may
// word its warnings as it likes, or leave repeated ones out.
package retried

// Failure is one failed attempt of a job.
type Failure struct {
	// Job completes the sentence "the worker could not", as in "read a topic". The failures of one Job count together. Every role may see the
	// Job and the topics, so they must not come from a message or from the answer of a function.
	Job string
	// Topic is the topic that the job works on. It may be empty.
	Topic string
	// Err is the cause. The status shows only the error code of Kafka in it.
	Err error
	// ErrTopic is the topic that Err is about, for a job that works on many topics at once. It may be empty.
	ErrTopic string
	// Independent says that no commit and no take-over waits for the job, so its failure never explains why a worker stalls.
	Independent bool
	// Urgent says that the failure stops other work, and that only an operator can end it. The status then does not wait until it has lasted.
	Urgent bool
	// First says that the job has succeeded since its last failure. A job that cannot tell leaves it false.
	First bool
}

// Reporter receives failures from any goroutine. It is nil where there is no status, as in commands that run without a worker.
type Reporter func(Failure)

// Report passes a failure on, unless the Reporter is nil.
func (r Reporter) Report(f Failure) {
	if r != nil {
		r(f)
	}
}

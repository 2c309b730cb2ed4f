package httpout

import (
	"cmp"
	"net/http"
	"regexp"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

const (
	// longestHold bounds what a service may ask for: a wrong clock must not stop an egress for a year.
	longestHold = 24 * time.Hour
	// errorBytes is how much of a body is searched for the code of an error.
	errorBytes = 4 << 10
)

// awsThrottling has the codes with which services of AWS refuse requests as too many, mostly with status 400.
const awsThrottling = `(Throttling(Exception)?|ThrottledException|RequestThrottled(Exception)?|TooManyRequestsException|` +
	`ProvisionedThroughputExceededException|RequestLimitExceeded)`

var (
	throttlingType = regexp.MustCompile(`^([^#:]*#)?` + awsThrottling + `(:|$)`)
	// throttlingBody finds these codes in AWS's JSON and XML, the reasons that Google gives with status 403, and GitHub's message.
	throttlingBody = regexp.MustCompile(`"__type"\s*:\s*"([^"#]*#)?` + awsThrottling + `"|<Code>` + awsThrottling + `</Code>|` +
		`"reason"\s*:\s*"(rateLimitExceeded|userRateLimitExceeded)"|"message"\s*:\s*"You have exceeded a secondary rate limit`)
	// retryDelay is of google.rpc.RetryInfo.
	retryDelay = regexp.MustCompile(`"retryDelay"\s*:\s*"([0-9.]+)s"`)
)

// readThrottling finds out from an answer whether the service refuses requests as too many, and how long it wants the worker to wait.
func (o *outcome) readThrottling(now time.Time) {
	if o.status < 400 {
		return
	}
	body := o.body[:min(len(o.body), errorBytes)]
	wait, reset := backoff.Asked(o.headers.Get, now, longestHold)
	o.wait = wait
	switch o.status {
	case http.StatusTooManyRequests:
		o.throttled = true
	case http.StatusBadRequest, http.StatusForbidden:
		o.throttled = o.status == http.StatusForbidden && o.wait+reset > 0 || throttlingType.MatchString(o.headers.Get("X-Amzn-Errortype")) ||
			throttlingBody.Match(body)
	}
	if !o.throttled {
		return
	}
	o.wait = cmp.Or(o.wait, reset)
	if delay := retryDelay.FindSubmatch(body); o.wait == 0 && delay != nil {
		o.wait, _ = backoff.ParseRetryAfter(string(delay[1]), time.Second, now, longestHold)
	}
}

// holdsAll reports whether the wait that an answer asks for is meant for all requests, and not only for its own.
func (o *outcome) holdsAll() bool {
	return o.wait > 0 && (o.throttled || o.status == http.StatusServiceUnavailable)
}

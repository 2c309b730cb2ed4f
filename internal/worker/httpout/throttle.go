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
	if theirs, err := http.ParseTime(o.headers.Get("Date")); err == nil && now.Sub(theirs).Abs() > 2*time.Second {
		now = theirs // the service names times by its own clock
	}
	body := o.body[:min(len(o.body), errorBytes)]
	o.wait = retryAfter(o.headers, now)
	reset := quotaReset(o.headers, now)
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
		o.wait = waitOf(string(delay[1]), time.Second, now)
	}
}

// retryAfter reads Retry-After, and the more exact headers that Azure and OpenAI send with it.
func retryAfter(headers http.Header, now time.Time) time.Duration {
	milliseconds := cmp.Or(headers.Get("Retry-After-Ms"), headers.Get("X-Ms-Retry-After-Ms"))
	return cmp.Or(waitOf(milliseconds, time.Millisecond, now), waitOf(headers.Get("Retry-After"), time.Second, now))
}

// quotaReset is how long it takes until a quota that is used up is renewed, as GitHub, Okta and others tell it; 0: none is used up.
func quotaReset(headers http.Header, now time.Time) time.Duration {
	for _, prefix := range []string{"X-Ratelimit-", "X-Rate-Limit-", "Ratelimit-"} {
		if reset := headers.Get(prefix + "Reset"); reset != "" && headers.Get(prefix+"Remaining") == "0" {
			return max(waitOf(reset, time.Second, now), time.Second) // the time is rounded, and may just be over
		}
	}
	return 0
}

// waitOf returns the pause that the value of a header asks for, or 0.
func waitOf(value string, unit time.Duration, now time.Time) time.Duration {
	pause, _ := backoff.ParseRetryAfter(value, unit, now, longestHold)
	return pause
}

// holdsAll reports whether the wait that an answer asks for is meant for all requests, and not only for its own.
func (o *outcome) holdsAll() bool {
	return o.wait > 0 && (o.throttled || o.status == http.StatusServiceUnavailable)
}

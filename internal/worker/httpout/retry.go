package httpout

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

const (
	// firstPause and longestPause bound the pauses between the attempts of a request, which double.
	firstPause   = 200 * time.Millisecond
	longestPause = time.Minute
)

// transient reports whether the service or the way to it has failed, so that the same request may have another outcome later.
func (o *outcome) transient() bool {
	return o.made() && (o.status == 0 || o.status >= 500 || o.throttled || o.status == http.StatusRequestTimeout || o.status == http.StatusTooEarly)
}

// denied reports whether the service, or a proxy, did not accept the credentials.
func (o *outcome) denied() bool {
	return !o.throttled && (o.status == http.StatusUnauthorized || o.status == http.StatusForbidden || o.status == http.StatusProxyAuthRequired)
}

// unknown reports whether the service may have carried the attempt out, or may still do so, without having said that.
func (o *outcome) unknown() bool {
	return o.made() && !o.safe && !o.turnedAway() && (o.status == 0 || o.status >= 500)
}

// turnedAway reports whether the service has certainly not worked on the attempt.
func (o *outcome) turnedAway() bool {
	return o.unsent || o.throttled || o.denied() || o.status == http.StatusServiceUnavailable && o.wait > 0
}

// nobodyThere has the statuses by which a service or a proxy says that nobody is there to do the work. Some services answer 529 in place of 503.
// The other numbers are Cloudflare's for a server to which it gets no connection.
var nobodyThere = []int{http.StatusBadGateway, http.StatusServiceUnavailable, 521, 522, 523, 525, 526, 529, 530}

// brokeBehindProxy finds the words of a 503 with which Envoy, and so Istio, says that the connection broke after it had passed the request on.
var brokeBehindProxy = regexp.MustCompile(`reset reason: (connection termination|remote reset)`)

// reached reports whether a failed attempt has got as far as the service's work, which may cost money each time.
func (o *outcome) reached() bool {
	return !o.turnedAway() && (!slices.Contains(nobodyThere, o.status) || o.says(brokeBehindProxy))
}

// says reports whether the beginning of the body has the words.
func (o *outcome) says(words *regexp.Regexp) bool {
	return words.Match(o.body[:min(len(o.body), errorBytes)])
}

// inconclusive reports whether an outcome is only about its own attempt. It looks like a refusal, but does not tell what became of an earlier
// attempt: a service answers 409 while that one still runs, and checks credentials and limits before it looks at the key.
func (o *outcome) inconclusive() bool {
	if o.headers.Get("Idempotent-Replayed") == "true" { // it is the stored answer to the earlier attempt
		return false
	}
	return o.unsent || o.denied() || o.status == http.StatusConflict || o.transient() && o.status/100 == 4
}

// stillRuns finds the words with which services say that they work on an earlier request with the same key.
var stillRuns = regexp.MustCompile(`(?i)key.in.use|in.?progress|is outstanding|being processed`)

// ordinaryConflict reports whether an answer is a 409 with no sign that an earlier attempt still runs.
func (o *outcome) ordinaryConflict() bool {
	return o.status == http.StatusConflict && o.wait == 0 && !o.says(stillRuns)
}

// repeats reports whether another attempt is worth making. Doubt is that of the request.
func (o *outcome) repeats(doubt *outcome) bool {
	for _, name := range []string{"Stripe-Should-Retry", "X-Should-Retry"} {
		if says := strings.ToLower(o.headers.Get(name)); o.status >= 400 && (says == "true" || says == "false") {
			return says == "true"
		}
	}
	if doubt == inheritedDoubt && o.denied() { // with a wrong secret, each restart would hold all addresses for all their attempts
		return o.renewed
	}
	return o.transient() || o.renewed || doubt != nil && o.inconclusive()
}

// pauseAfter is the pause after so many attempts. Requests that failed together come back one after the other.
func pauseAfter(attempts int) time.Duration {
	return backoff.Jitter(backoff.After(attempts, firstPause, longestPause), 0.75, 1)
}

package httpout

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// The virtual clock begins on 1 January 2000, before the first Unix time that is taken for one, so the test waits until 1,000,000,000.
func TestTheNextAttemptComesWhenTheServiceSays(t *testing.T) {
	const never, soon = -1, 0
	for name, c := range map[string]struct {
		status        int
		headers, body string
		seconds       float64
	}{
		"a fraction":                  {429, "Retry-After: 2.5", "", 2.5},
		"a header that is repeated":   {429, "Retry-After: 7, 7", "", 7},
		"a Unix time":                 {429, "Retry-After: 1000000030", "", 30},
		"a date with an offset":       {503, "Retry-After: 2001-09-09T03:47:10+02:00", "", 30},
		"a clock that is ahead":       {429, "Date: Sun, 09 Sep 2001 02:00:00 GMT|Retry-After: Sun, 09 Sep 2001 02:00:20 GMT", "", 20},
		"milliseconds":                {429, "Retry-After: 2|Retry-After-Ms: 1500", "", 1.5},
		"nonsense":                    {429, "Retry-After: -1", "", soon},
		"another error of the server": {529, "Retry-After: 9", "", 9},
		"GitHub's secondary limit":    {403, "Retry-After: 60", "", 60},
		"GitHub's primary limit":      {403, "X-RateLimit-Remaining: 0|X-RateLimit-Reset: 1000000600", "", 600},
		"a quota that is not used up": {403, "X-RateLimit-Remaining: 12|X-RateLimit-Reset: 1000000600", "", never},
		"the last request of a quota": {404, "X-RateLimit-Remaining: 0|X-RateLimit-Reset: 1000000600", "", never},
		"a reset in milliseconds":     {429, "X-Rate-Limit-Remaining: 0|X-Rate-Limit-Reset: 1000000004000", "", 4},
		"a reset as a duration":       {429, "RateLimit-Remaining: 0|RateLimit-Reset: 12", "", 12},
		"AWS in a header":             {400, "X-Amzn-ErrorType: ThrottlingException:http://example.com/", "", soon},
		"AWS in JSON":                 {400, "", `{"__type":"com.example.v1#ProvisionedThroughputExceededException"}`, soon},
		"AWS in XML":                  {400, "", `<Error><Code>Throttling</Code></Error>`, soon},
		"another error of AWS":        {400, "", `{"__type":"ValidationException","message":"Throttling is no table"}`, never},
		"Google's reason":             {403, "", `{"error":{"errors":[{"reason": "userRateLimitExceeded"}]}}`, soon},
		"Google's delay":              {429, "", `{"error":{"details":[{"retryDelay": "17s"}]}}`, 17},
		"Stripe wants another":        {409, "Stripe-Should-Retry: true", "", soon},
		"Stripe wants none":           {500, "Stripe-Should-Retry: false", "", never},
	} {
		t.Run(name, func(t *testing.T) {
			var again time.Time
			inTime(t, usual, nil, func(w http.ResponseWriter, _ *http.Request, try int) {
				if try > 1 {
					again = time.Now()
					return
				}
				for header := range strings.SplitSeq(c.headers, "|") {
					if name, value, is := strings.Cut(header, ": "); is {
						w.Header().Set(name, value)
					}
				}
				w.WriteHeader(c.status)
				io.WriteString(w, c.body)
			}, func(b *server, l *loop) {
				began := time.Unix(1e9, 0)
				pass(time.Until(began))
				l.send("ada", `{"tag":1}`)
				pass(time.Hour)
				waited := again.Sub(began).Seconds()
				if c.seconds == never && b.calls() != 1 || c.seconds != never && (waited < c.seconds || waited > c.seconds+firstPause.Seconds()) {
					t.Errorf("after %d calls the answer is %s; the second call came after %v s, want %v", b.calls(), l.got("ada"), waited, c.seconds)
				}
			})
		})
	}
}

func TestAHoldEndsWhenAnOperatorShowsThatItIsOver(t *testing.T) {
	for name, lift := range map[string]func(*testing.T, *loop){
		"a retry": func(t *testing.T, l *loop) {
			if err := l.service.Retry(l.t.Context(), l.opened()[0].ID, false); err != nil {
				t.Error(err)
			}
		},
		"another token": func(_ *testing.T, l *loop) {
			l.service.Change(&module.HTTPEgress{Headers: []module.HTTPHeader{{Name: "Authorization", Value: "new"}}})
		},
		"a pause": func(_ *testing.T, l *loop) {
			l.service.Change(&module.HTTPEgress{Paused: true})
			l.service.Change(&usual)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, _ int) {
				switch r.URL.Path {
				case "/full":
					w.Header().Set("Retry-After", "86400")
					w.WriteHeader(429)
				case "/slow": // it began before the hold, so its success lifts nothing
					time.Sleep(time.Second)
				}
			}, func(b *server, l *loop) {
				l.send("bob", `{"path":"slow"}`)
				pass(0) // Bob's attempt has to begin before the hold.
				l.send("ada", `{"path":"full"}`)
				pass(time.Millisecond)
				for i := range 5 {
					l.send(fmt.Sprint("c", i), `{}`)
				}
				l.service.Change(&usual) // a reload that changes something else
				pass(time.Minute)
				if b.calls() != 2 {
					t.Errorf("during the hold there are the calls %s", b.paths())
				}
				lift(t, l)
				pass(time.Second)
				if l.ended() != 7 {
					t.Errorf("%d of 7 requests have an answer", l.ended())
				}
			})
		})
	}
}

func TestFailuresOfOneAddressOrOfLongAgoAreNoOutage(t *testing.T) {
	inTime(t, with(func(e *module.HTTPEgress) { e.MaxAttempts = 2 }), nil, func(w http.ResponseWriter, _ *http.Request, _ int) { w.WriteHeader(500) },
		func(b *server, l *loop) {
			for range 3 {
				l.send("ada", `{}`)
				pass(time.Second)
			}
			pass(forgetFailures)
			l.send("bob", `{}`)
			pass(time.Minute)
			if b.calls() != 8 || l.ended() != 4 {
				t.Errorf("4 requests were made %d times, and %d have an answer", b.calls(), l.ended())
			}
		})
}

func TestALargerShareOfPerSecondHoldsAtOnce(t *testing.T) {
	inTime(t, with(func(e *module.HTTPEgress) { e.PerSecond = 5 }), func(_ *server, l *loop) { l.workers.Store(1000) }, func(http.ResponseWriter, *http.Request, int) {},
		func(b *server, l *loop) {
			for i := range 20 {
				l.send(fmt.Sprint("c", i), `{}`)
			}
			pass(100 * time.Millisecond)
			l.workers.Store(1)
			l.service.Wake()
			pass(2 * time.Second)
			if n := b.calls(); n != 11 {
				t.Errorf("there were %d calls in 2.1 seconds at 5 a second", n)
			}
		})
}

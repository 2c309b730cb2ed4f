package httpout

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func after(pause time.Duration, handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(pause)
		handler(w, r)
	}
}

// crashing fails each attempt, and then all requests for the time of a restart.
func crashing(probe, failure http.HandlerFunc, crashes *atomic.Int32) http.HandlerFunc {
	var back atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case time.Now().Unix() < back.Load():
			failure(w, r)
		case string(body) == probeRequest:
			probe(w, r)
		default:
			crashes.Add(1)
			back.Store(time.Now().Unix() + 5)
			failure(w, r)
		}
	}
}

func TestABreakIsALossUnlessTheServerIsDownOrStreams(t *testing.T) {
	streams, held := streamed(probeStarted, probePause, ""), after(probePause, streamed(probeStarted, 0, ""))
	for name, c := range map[string]struct {
		probe, failure http.HandlerFunc
		want           string // empty: the request waits
		namesGateway   bool
	}{
		"held":                  {held, broken, "=connection", true},
		"held behind nginx":     {held, whole(502, ""), "=502", true},
		"held and overloaded":   {held, whole(503, ""), "", false},
		"a listing":             {whole(200, "{}"), broken, "=connection", false},
		"a listing, with Envoy": {whole(200, "{}"), whole(503, "reset reason: connection termination"), "=503", false},
		"a listing, with nginx": {whole(200, "{}"), whole(502, ""), "", false},
		"no listing":            {whole(400, ""), broken, "=connection", false},
		"streamed":              {streams, broken, "", false},
		"streamed late":         {after(2*probePause, streams), broken, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			var crashes atomic.Int32
			withStep(t, crashing(c.probe, c.failure, &crashes), func(l *stepLab) {
				l.runs(1)
				pass(3 * time.Minute)
				l.expect("answer", l.got("0"), c.want)
				l.expect("the gateway is named", strings.Contains(l.troubles(), "gateway-holds"), c.namesGateway)
				if c.want != "" {
					l.expect("crashes", crashes.Load(), 5)
					return
				}
				l.becomes(whole(200, paid))
				pass(time.Minute)
				l.expect("answer in the end", l.got("0"), "=200")
			})
		})
	}
}

func TestAStepThatIsCancelledDuringItsProbeDoesNotBegin(t *testing.T) {
	var attempts atomic.Int32
	slowProbe := after(20*time.Second, streamed(probeStarted, probePause, ""))
	withStep(t, crashing(slowProbe, broken, &attempts), func(l *stepLab) {
		l.send("a", keyedStep)
		pass(20 * time.Second)
		l.expect("probes under way", l.running.Load(), 1)
		l.putRows(time.Now(), 0, "a", l.stop())
		pass(time.Minute)
		l.expect("answers", l.got("a"), "1=ended 2=ended")
		l.expect("attempts", attempts.Load(), 1)
	})
}

package httpout

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestRequestsOfAnAddressAreMadeInTheirOrder(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, try int) {
		time.Sleep(10 * time.Millisecond)
		if r.URL.Path == "/2" && try < 3 {
			w.WriteHeader(500)
		}
	}, func(b *server, l *loop) {
		l.send("ada", `{"path":"1","tag":1}`, `{"path":"2","tag":2}`, `{"path":"3","tag":3}`)
		pass(10 * time.Second)
		if got := l.got("ada"); got != "1=200 2=200 3=200" || b.paths() != "/1 /2 /2 /2 /3" {
			t.Errorf("the calls %s have the answers %s", b.paths(), got)
		}
	})
}

// The order has to hold over a crash too, so the next request waits for the commit of the answer before.
func TestTheNextRequestOfAnAddressWaitsForTheCommitOfTheLastAnswer(t *testing.T) {
	inTime(t, usual, nil, func(http.ResponseWriter, *http.Request, int) {}, func(b *server, l *loop) {
		l.stall(true)
		l.send("ada", `{"path":"1"}`, `{"path":"2"}`)
		pass(time.Minute)
		if b.paths() != "/1" {
			t.Errorf("before the commit there are the calls %s", b.paths())
		}
		l.stall(false)
		pass(time.Second)
		if b.paths() != "/1 /2" {
			t.Errorf("after the commit there are the calls %s", b.paths())
		}
	})
}

func TestSomeRequestsOfAnAddressAreMadeAtOnceIfTheModuleSaysSo(t *testing.T) {
	var now, most atomic.Int32
	inTime(t, with(func(e *module.HTTPEgress) { e.PerAddress = 3 }), nil, func(http.ResponseWriter, *http.Request, int) {
		if n := now.Add(1); n > most.Load() {
			most.Store(n)
		}
		time.Sleep(time.Second)
		now.Add(-1)
	}, func(b *server, l *loop) {
		for range 9 {
			l.send("ada", `{}`)
		}
		pass(3100 * time.Millisecond)
		if most.Load() != 3 || l.ended() != 9 {
			t.Errorf("%d were made at once, and %d have an answer after three seconds", most.Load(), l.ended())
		}
	})
}

// Requests that hang until their time-out, again and again, leave half of the attempts to others.
func TestHangingRequestsDoNotDelayOthers(t *testing.T) {
	inTime(t, with(func(e *module.HTTPEgress) { e.Concurrent = 4 }), nil, func(w http.ResponseWriter, r *http.Request, try int) {
		if r.URL.Path == "/hang" && try > 1 {
			<-r.Context().Done()
		} else if r.URL.Path == "/hang" {
			w.WriteHeader(500)
		}
	}, func(b *server, l *loop) {
		for i := range 1200 {
			l.send("bob", `{}`)
			pass(0) // If all addresses with requests failed without a success between, that would be an outage.
			if i < 4 {
				l.send(fmt.Sprint("h", i), `{"path":"hang"}`)
			}
			pass(100 * time.Millisecond)
			if l.ended() != i+1 {
				t.Fatalf("after %v, %d of %d requests have an answer", time.Duration(i)*100*time.Millisecond, l.ended(), i+1)
			}
		}
	})
}

// After a pause, one request is made to see whether the service takes them again. It may be one that hangs.
func TestAHangingRequestDoesNotHoldAllAfterAPause(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, try int) {
		if try == 1 && r.URL.Path == "/hang" {
			w.Header().Set("Retry-After", "10")
			w.WriteHeader(429)
		} else if r.URL.Path == "/hang" {
			<-r.Context().Done()
		}
	}, func(b *server, l *loop) {
		l.send("ada", `{"path":"hang"}`)
		pass(time.Second)
		for i := range 100 {
			l.send(fmt.Sprint("c", i), `{}`)
		}
		pass(12 * time.Second)
		if n := l.ended(); n != 100 {
			t.Errorf("%d of 100 requests have an answer", n)
		}
	})
}

func TestManyRequestsOfOneAddressDoNotDelayOthers(t *testing.T) {
	inTime(t, usual, nil, func(http.ResponseWriter, *http.Request, int) { time.Sleep(time.Millisecond) }, func(b *server, l *loop) {
		l.send("ada", strings.Split(strings.Repeat(`{} `, 100_000)+`{}`, " ")...)
		pass(100 * time.Millisecond)
		l.send("bob", `{"tag":1}`)
		pass(10 * time.Millisecond)
		if l.got("bob") != "1=200" || l.service.Waiting() < 99_000 {
			t.Errorf("bob waits while %d requests do", l.service.Waiting())
		}
	})
}

func TestAWorkerKeepsToItsShareOfTheLimits(t *testing.T) {
	var now, most atomic.Int32
	inTime(t, with(func(e *module.HTTPEgress) { e.Concurrent, e.PerSecond = 12, 40 }), func(_ *server, l *loop) { l.workers.Store(4) }, func(http.ResponseWriter, *http.Request, int) {
		if n := now.Add(1); n > most.Load() {
			most.Store(n)
		}
		time.Sleep(200 * time.Millisecond)
		now.Add(-1)
	}, func(b *server, l *loop) {
		for i := range 200 {
			l.send(fmt.Sprint("c", i), `{}`)
		}
		pass(10050 * time.Millisecond)
		if n := b.calls(); n < 99 || n > 102 || most.Load() > 3 {
			t.Errorf("a quarter of 40 requests a second, 12 at once, are %d in ten seconds, %d at once", n, most.Load())
		}
	})
}

func TestAnOldRequestIsNeverMade(t *testing.T) {
	inTime(t, with(func(e *module.HTTPEgress) { e.Timeout = time.Hour }), nil, func(http.ResponseWriter, *http.Request, int) { time.Sleep(50 * time.Minute) }, func(b *server, l *loop) {
		l.sendAt(time.Now().Add(-time.Hour), 0, "old", `{"path":"old","tag":1}`)
		l.send("ada", `{"path":"new","tag":1}`)
		pass(20 * time.Minute)
		l.send("ada", `{"path":"later","tag":2}`)
		l.sendAt(time.Now().Add(-30*time.Minute), 0, "ada", `{"path":"too late","tag":3}`)
		pass(2 * time.Hour)
		if l.got("old") != "1=expired" || l.got("ada") != "1=200 2=200 3=expired" || b.paths() != "/new /later" {
			t.Errorf("after the calls %s the answers are %s and %s", b.paths(), l.got("old"), l.got("ada"))
		}
	})
}

func TestAPausedEgressMakesNoRequestAndEndsNone(t *testing.T) {
	inTime(t, with(func(e *module.HTTPEgress) { e.Paused = true }), nil, func(http.ResponseWriter, *http.Request, int) {}, func(b *server, l *loop) {
		l.send("ada", `{}`)
		pass(2 * time.Hour)
		if l.service.Waiting() != 1 || b.calls() != 0 || l.ended() != 0 {
			t.Errorf("%d requests wait, there were %d calls and %d answers", l.service.Waiting(), b.calls(), l.ended())
		}
	})
}

package httpout

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

func TestAnAbortRepeatsNoCall(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, try int) {
		switch {
		case r.URL.Path == "/slow":
			time.Sleep(10 * time.Second)
		case r.URL.Path == "/fails" && try == 1:
			w.WriteHeader(500)
		}
	}, func(b *server, l *loop) {
		l.stall(true) // the answer of the first is in a transaction that is aborted
		l.send("ada", `{"path":"quick","tag":1}`, `{"path":"next","tag":2}`)
		l.send("bob", `{"path":"slow","tag":1}`)
		l.send("eve", `{"path":"fails","tag":1}`)
		pass(time.Millisecond)
		for range 3 {
			l.open(0)
			pass(time.Millisecond)
		}
		if n := l.service.Waiting(); n != 4 {
			t.Errorf("%d of 4 requests are there after an abort", n)
		}
		l.stall(false)
		pass(time.Minute)
		for _, path := range []string{"quick", "next", "slow", "fails"} {
			if n, want := strings.Count(b.paths(), path), 1+strings.Count("fails", path); n != want {
				t.Errorf("%s was called %d times", path, n)
			}
		}
		if l.got("ada") != "1=200 2=200" || l.got("bob") != "1=200" || l.got("eve") != "1=200" {
			t.Errorf("the answers are %s, %s and %s", l.got("ada"), l.got("bob"), l.got("eve"))
		}
		if n := l.service.Waiting(); n != 0 || len(l.service.Senders()) != 0 {
			t.Errorf("%d requests are left", n)
		}
	})
}

// What another worker has done with a partition counts, not what this one remembers.
func TestAPartitionThatComesBackHasItsRowsOnly(t *testing.T) {
	inTime(t, usual, nil, func(_ http.ResponseWriter, r *http.Request, _ int) { time.Sleep(time.Second) }, func(b *server, l *loop) {
		l.stall(true)
		l.send("ada", `{"path":"1","tag":1}`, `{"path":"2","tag":2}`)
		pass(2 * time.Second)
		l.close(0)
		l.mu.Lock()
		clear(l.rows) // the other worker has made both
		l.stalled = nil
		l.mu.Unlock()
		l.stall(false)
		l.open(0)
		l.send("ada", `{"path":"3","tag":3}`)
		pass(5 * time.Second)
		if l.got("ada") != "3=200" || b.paths() != "/1 /3" || l.service.Waiting() != 0 {
			t.Errorf("after the calls %s the answers are %s", b.paths(), l.got("ada"))
		}
	})
}

func TestThePartOfAPartitionThatIsAwayIsForgotten(t *testing.T) {
	inTime(t, usual, nil, func(http.ResponseWriter, *http.Request, int) {}, func(b *server, l *loop) {
		l.stall(true)
		l.send("ada", `{}`)
		pass(time.Second)
		l.close(0)
		pass(keepRuns + time.Second)
		kept := -1
		if err := l.service.ask(context.Background(), func() { kept = len(l.service.kept) }); err != nil || kept != 0 {
			t.Errorf("%d are kept, error %v", kept, err)
		}
	})
}

// A row that is found when a partition is opened may have been tried by its last owner, whose call still runs: 409 is no answer then.
func TestAFoundRequestThatStillRunsElsewhereIsTriedAgain(t *testing.T) {
	began := time.Time{}
	slow := with(func(e *module.HTTPEgress) { e.Timeout = 5 * time.Minute })
	inTime(t, slow, func(_ *server, l *loop) { l.send("ada", `{"tag":1}`); began = time.Now() }, func(w http.ResponseWriter, _ *http.Request, _ int) {
		if time.Since(began) < 10*time.Minute {
			w.WriteHeader(409)
		}
	}, func(b *server, l *loop) {
		pass(11 * time.Minute)
		if l.got("ada") != "1=200" {
			t.Errorf("the answer is %s", l.got("ada"))
		}
	})
}

// A disk may fail once only, for example because too many files are open.
func TestARequestThatCouldNotBeReadHasNoAnswer(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, _ int) {}, func(b *server, l *loop) {
		l.close(0)
		failed := make(chan error, 1)
		c := l.service.NewDeliverer(outbox.Config{
			Partition: 0, Target: "shop/bank", Store: &failsOnce{store: store{l, 0}}, Metrics: outbox.NewMetrics(prometheus.NewRegistry()), Logger: l.service.Logger,
			Failed: func(err error) { failed <- err },
			Settled: func(_ context.Context, results []outbox.Result) {
				t.Errorf("the row is removed, with %+v", results[0].Reply)
			},
		})
		ctx, end := context.WithCancel(context.Background())
		defer end()
		l.send("ada", `{"tag":1}`)
		go c.Run(ctx)
		pass(time.Second)
		select {
		case err := <-failed:
			if !strings.Contains(err.Error(), "too many open files") {
				t.Error(err)
			}
		default:
			t.Error("the worker goes on")
		}
	})
}

type failsOnce struct {
	store
	failed bool
}

func (f *failsOnce) Scan(from, to []byte, limit int, visit func(key, value []byte) error) error {
	if limit == 1 && !f.failed {
		f.failed = true
		return errors.New("too many open files")
	}
	return f.store.Scan(from, to, limit, visit)
}

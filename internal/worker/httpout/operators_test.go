package httpout

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/outbox"
)

func TestOperatorsSeeOpenRequests(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, _ int) {
		if r.URL.Path == "/hang" {
			time.Sleep(10 * time.Second)
		}
		w.WriteHeader(500)
	}, func(b *server, l *loop) {
		began := time.Now()
		l.send("ada", `{"path":"a","key":"payment-17"}`, `{"path":"b"}`)
		l.send("bob", `{"path":"hang"}`)
		pass(250 * time.Millisecond)
		all := l.opened()
		if len(all) != 3 {
			t.Fatalf("they are %+v", all)
		}
		first, behind, calling := all[0], all[1], all[2]
		if first.Key != "payment-17" || first.ID != idOf("app/x/0/1").String() || first.Sender.String() != "shop/account/ada" || first.Partition != 0 ||
			!first.Since.Equal(began) || first.Attempts != 2 || !first.Next.After(time.Now()) || first.Last != "status 500 Internal Server Error" || first.Bytes < 50 {
			t.Errorf("the one that fails is %+v", first)
		}
		if behind.Key != behind.ID || behind.Attempts != 0 || !behind.Next.IsZero() || !calling.Calling || calling.Attempts != 0 {
			t.Errorf("the others are %+v and %+v", behind, calling)
		}
		if body, err := l.service.Body(context.Background(), behind.ID); err != nil || string(body) != `{"path":"b"}` {
			t.Errorf("its body is %s, error %v", body, err)
		}
		if n, from := l.service.Waiting(), fmt.Sprint(l.service.Senders()); n != 3 || from != "[shop/account]" {
			t.Errorf("%d wait, from %s", n, from)
		}
		for id, want := range map[string]error{behind.ID: ErrBehind, calling.ID: ErrCalling, "payment-17": ErrUnknown, strings.ToUpper(first.ID): ErrUnknown} {
			if err := l.service.Retry(context.Background(), id, false); !errors.Is(err, want) {
				t.Errorf("to retry %s gives the error %v, want %v", id, err, want)
			}
		}
	})
}

func TestOnlyAPartitionWithInheritedRequestsHasToLoadThem(t *testing.T) {
	var s Service
	s.NewDeliverer(outbox.Config{Partition: 1})
	s.NewDeliverer(outbox.Config{Partition: 2, Inherited: 1})
	if got := s.Loading.Partitions(); fmt.Sprint(got) != "[2]" {
		t.Errorf("the partitions %v are loading", got)
	}
}

func TestAnOperatorMakesTheNextAttemptAtOnce(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, _ *http.Request, try int) {
		if try == 1 {
			w.Header().Set("Retry-After", "600")
			w.WriteHeader(429)
		}
	}, func(b *server, l *loop) {
		l.send("ada", `{"tag":1}`)
		pass(time.Minute)
		if err := l.service.Retry(context.Background(), l.opened()[0].ID, true); err != nil {
			t.Error(err)
		}
		pass(time.Second)
		if l.ended() > 0 {
			t.Error("a dry run makes an attempt")
		}
		if err := l.service.Retry(context.Background(), l.opened()[0].ID, false); err != nil {
			t.Error(err)
		}
		pass(time.Second)
		if l.got("ada") != "1=200" {
			t.Errorf("its answer is %q", l.got("ada"))
		}
	})
}

func TestAnOperatorEndsARequest(t *testing.T) {
	broken := 0
	inTime(t, usual, nil, func(_ http.ResponseWriter, r *http.Request, _ int) {
		<-r.Context().Done()
		broken++
	}, func(b *server, l *loop) {
		l.send("ada", `{"path":"hang","tag":1}`, `{"tag":2}`, `{"tag":3}`)
		pass(time.Second)
		all := l.opened()
		if err := l.service.End(context.Background(), all[1].ID, func() {}); err != nil { // it waits for the first
			t.Error(err)
		}
		l.stall(true)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := l.service.End(ctx, all[0].ID, func() {}); err == nil || !strings.Contains(err.Error(), "not known") {
			t.Errorf("before the commit, the error is %v", err)
		}
		if err := l.service.End(context.Background(), all[0].ID, func() {}); !errors.Is(err, ErrEnded) {
			t.Errorf("the second time, the error is %v", err)
		}
		l.stall(false)
		pass(time.Second)
		if l.got("ada") != "2=ended 1=ended" || broken != 1 || b.paths() != "/hang /" {
			t.Errorf("the answers are %s after the calls %s, of which %d were broken off", l.got("ada"), b.paths(), broken)
		}
	})
}

// While a service wants to be left alone, requests stand in a line. One that an operator retries must not stay there too: it would be called
// more often than it may, and wait twice for its next attempt.
func TestARequestThatAnOperatorRetriesWaitsInOnePlace(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, try int) {
		switch {
		case r.URL.Path == "/fine":
		case try <= 5:
			w.Header().Set("Retry-After", "60")
			w.WriteHeader(503)
		default:
			w.WriteHeader(500)
		}
	}, func(b *server, l *loop) {
		l.send("ada", `{"tag":1}`)
		l.send("bob", `{"tag":1}`)
		pass(5 * time.Second)
		for range 4 {
			for _, o := range l.opened() {
				if err := l.service.Retry(context.Background(), o.ID, false); err != nil {
					t.Error(err)
				}
			}
			pass(5 * time.Second)
		}
		for range 900 {
			l.send("eve", `{"path":"fine"}`)
			pass(time.Second)
		}
		if l.got("ada") != "1=500" || l.got("bob") != "1=500" {
			t.Errorf("the answers are %s and %s", l.got("ada"), l.got("bob"))
		}
	})
}

// That an operator breaks calls off says nothing about the service.
func TestEndedCallsAreNoOutage(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, r *http.Request, _ int) {
		if r.URL.Path == "/hang" {
			time.Sleep(20 * time.Second)
		}
	}, func(b *server, l *loop) {
		for i := range 6 {
			l.send(fmt.Sprint(i), `{"path":"hang"}`)
		}
		pass(time.Second)
		for _, o := range l.opened() {
			if err := l.service.End(context.Background(), o.ID, nil); err != nil {
				t.Error(err)
			}
		}
		pass(time.Millisecond)
		if since, why, _ := l.service.Down(); !since.IsZero() {
			t.Errorf("the service is down: %s", why)
		}
	})
}

package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestAThrottledFunctionRefusesCallsBeyondItsLimit(t *testing.T) {
	leave := make(chan struct{})
	inside := make(chan struct{})
	h := throttled(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { inside <- struct{}{}; <-leave }))
	call := func() *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/functions", http.NoBody))
		return w
	}
	for range concurrencyLimit {
		go call()
		<-inside
	}
	if w := call(); w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") != "1" {
		t.Fatalf("status %d, Retry-After %q", w.Code, w.Header().Get("Retry-After"))
	}
	close(leave)
	again := make(chan int, 1)
	go func() {
		for w := call(); ; w = call() {
			if w.Code != http.StatusTooManyRequests {
				again <- w.Code
				return
			}
		}
	}()
	select {
	case <-inside:
	case <-time.After(10 * time.Second):
		t.Fatal("no call is admitted after the others have ended")
	}
	<-again
}

func TestEveryTroubleIsKnown(t *testing.T) {
	for _, kind := range []string{"calm", "slow", "hanging", "throttled", "failing", "verbose"} {
		if _, err := newTrouble(kind, "out"); err != nil {
			t.Error(err)
		}
	}
	if _, err := newTrouble("none", "out"); err == nil {
		t.Error("an unknown trouble was served")
	}
}

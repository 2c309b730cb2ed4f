package invoker

import (
	"errors"
	"net/http"
	"testing"
)

func TestAFailureOfOtherCodeEndsTheCallAndItsConnection(t *testing.T) {
	for _, tt := range []struct {
		wiring string
		status int
		other  bool
	}{{"w1", 422, true}, {"", 500, true}, {"w2", 422, false}, {"w2", 500, false}, {"", 502, false}} {
		clients := make(chan string, 4)
		s := answerWith(t, func(w http.ResponseWriter, r *http.Request) {
			clients <- r.RemoteAddr
			w.Header().Set("Statefun-Wiring", tt.wiring)
			w.WriteHeader(tt.status)
		})
		e := endpointAt(s.URL, async())
		e.Wiring, e.MaxAttempts = "w2", 2
		c := callerWith(t, e, Shared{})
		for range 2 {
			_, err := c.Call(t.Context(), anybody, []byte("request"), nil)
			if failure, is := errors.AsType[*Error](err); !is || failure.OtherWiring != tt.other || tt.other && failure.Attempts != 1 {
				t.Fatalf("%+v: the call ends with %#v", tt, err)
			}
		}
		if first, second := <-clients, <-clients; (first != second) != tt.other {
			t.Errorf("%+v: the requests came from %s and %s", tt, first, second)
		}
	}
}

package invoker

import (
	"errors"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/wording/failedcall"
)

func TestARefusalWithoutTheHeaderOfTheServerIsAProxys(t *testing.T) {
	answers := []struct {
		status int
		offer  string
		proxy  bool
	}{{200, "1", false}, {500, "", true}, {500, "1", false}, {429, "", true}, {200, "", false}, {500, "", false}}
	var next atomic.Int32
	s := answerWith(t, func(w http.ResponseWriter, _ *http.Request) {
		answer := answers[next.Load()]
		w.Header().Set("Content-Type", mediaType)
		w.Header().Set("Statefun-Calls", answer.offer)
		w.WriteHeader(answer.status)
	})
	e := endpointAt(s.URL, async())
	e.MaxAttempts = 1
	c := callerWith(t, e, Shared{})
	for i, answer := range answers {
		next.Store(int32(i))
		_, err := c.Call(t.Context(), anybody, []byte("request"), nil)
		status, failed := errors.AsType[*failedcall.StatusError](err)
		if failed != (answer.status != 200) || failed && status.FromProxy != answer.proxy {
			t.Errorf("answer %d, %+v: the call ends with %#v (%v)", i, answer, status, err)
		}
	}
}

package registry

import (
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestThePauseOfATokenServerOutlastsTheReadingOfNewCredentials(t *testing.T) {
	var asked atomic.Int32
	issuer := issue(t, func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	m := declared(serve(t, http.NotFound), "bearer.auth.issuer.endpoint.url="+issuer, "bearer.auth.client.id=shop", "bearer.auth.client.secret=s")
	c := open(t, m, Options{Reread: func() (*module.Module, error) { return m, nil }})
	for range 3 {
		if err := c.get("/subjects", new([]string)); err == nil || asked.Load() != 1 {
			t.Fatalf("%d requests for a token, and the error %v", asked.Load(), err)
		}
	}
}

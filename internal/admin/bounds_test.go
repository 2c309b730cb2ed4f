package admin_test

import (
	"errors"
	"io"
	"net/http"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAStrangerIsNotToldWhyAWorkerIsNotReady(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := serve(t, admin.Config{Checks: []admin.Check{{Name: "worker", Ready: func() error { return errors.New("no broker at kafka-1") }}}})
		for _, path := range []string{"/readyz", "/readyz?verbose"} {
			r, err := http.NewRequest(http.MethodGet, "http://"+s.Addr()+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("X-Forwarded-For", "192.0.2.1")
			answer, err := memnet.HTTPClient().Do(r)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(answer.Body)
			answer.Body.Close()
			if answer.StatusCode != http.StatusServiceUnavailable || string(body) != "not ready\n" {
				t.Errorf("%s: status %d, %q", path, answer.StatusCode, body)
			}
		}
	})
}

package operators

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAFormIsNotSentAgainWhileAnOpenTransactionHidesItsAudit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := lab.New(t, lab.Setting{}, lab.Echo).Shown()
		form := adminapi.FormKey(time.Now(), "pay")
		send := func() (status int) {
			url := l.Worker.Control().Admin() + adminapi.Prefix + "/addresses/test/f/k/send"
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(`{"type": "test/raw", "text": "pay"}`))
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set(adminapi.FormHeader, form)
			got, err := memnet.HTTPClient().Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer got.Body.Close()
			return got.StatusCode
		}
		if status := send(); status != http.StatusOK {
			t.Fatalf("the form gets %d", status)
		}
		unblock := l.Block("app-admin-audit", 0)
		form = adminapi.FormKey(time.Now(), "pay more")
		first := send()
		l.Kill()
		l.Up()
		second := send()
		unblock()
		third := send()
		lab.PutFor(l, "k", "end")
		if first != http.StatusServiceUnavailable || second != first || third != http.StatusOK {
			t.Errorf("the form gets %d, %d and %d", first, second, third)
		}
		l.Expect("k", "1:pay", "2:pay", "3:end")
	})
}

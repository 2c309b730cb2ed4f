package operators

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/lab"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// sendForm asks the admin API for the change of a form. The request is a method and a path.
func sendForm(l *lab.Lab, form, request, body string) (status int) {
	l.T.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(l.T.Context(), method, l.Worker.Control().Admin()+adminapi.Prefix+path, strings.NewReader(body))
	if err != nil {
		l.T.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set(adminapi.FormHeader, form)
	got, err := memnet.HTTPClient().Do(r)
	if err != nil {
		l.T.Fatal(err)
	}
	defer got.Body.Close()
	return got.StatusCode
}

func TestAFormThatIsSentAgainAfterARestartLeavesTheNewerStateAlone(t *testing.T) {
	for name, tt := range map[string]struct {
		request string
		count   int // that it leaves
	}{
		"delete": {"DELETE /addresses/test/f/k/state/count", 0},
		"write":  {"PUT /addresses/test/f/k/state/count", 7},
		"revert": {"POST /addresses/test/f/k/revert?to=TIME", 1},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			l := lab.New(t, lab.Setting{Module: lab.LookingBack}, lab.Echo).Shown()
			var outputs []string
			call := func(count int) {
				outputs = append(outputs, fmt.Sprint(count, ":pay"))
				lab.PutFor(l, "k", "pay")
				l.Expect("k", outputs...)
			}
			call(1)
			form, request := adminapi.FormKey(time.Now(), name), strings.Replace(tt.request, "TIME", time.Now().UTC().Format(time.RFC3339Nano), 1)
			call(2)
			first := sendForm(l, form, request, `{"text": "7"}`)
			call(tt.count + 1)
			l.Kill()
			l.Up()
			if second := sendForm(l, form, request, `{"text": "7"}`); first != http.StatusOK || second != first {
				t.Errorf("the form gets %d and %d", first, second)
			}
			call(tt.count + 2)
		})
	}
}

func TestAFormThatBeginsAnOperationMakesAllItsChanges(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := lab.New(t, lab.Setting{}, lab.Echo).Shown()
		lab.PutFor(l, "k", "a")
		l.Expect("k", "1:a")
		var named []string
		for i := range 20 { // which is more than it changes at once
			named = append(named, fmt.Sprintf(`{"function": "test/f", "id": "%d"}`, i))
		}
		sendForm(l, adminapi.FormKey(time.Now(), "pause"), "POST /operations", `{"action": "pause", "addresses": [`+strings.Join(named, ",")+`]}`)
		for i := range named {
			l.Until("every address is paused", func() bool { return l.Address(fmt.Sprint(i)).Status == control.StatusPaused })
		}
	})
}

func TestAFormIsNotSentAgainWhileAnOpenTransactionHidesItsAudit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := lab.New(t, lab.Setting{}, lab.Echo).Shown()
		form := adminapi.FormKey(time.Now(), "pay")
		send := func() int {
			return sendForm(l, form, "POST /addresses/test/f/k/send", `{"type": "test/raw", "text": "pay"}`)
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

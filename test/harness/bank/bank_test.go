package bank

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

func pay(t *testing.T, url, key, payment string) (status int) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(fmt.Sprintf(`{"payment":%q,"customer":"c","cents":1}`, payment)))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Idempotency-Key", key)
	client := memnet.HTTPClient()
	client.Timeout = time.Second
	answer, err := client.Do(r)
	if err != nil {
		return 0
	}
	_ = answer.Body.Close()
	return answer.StatusCode
}

func TestARepeatedKeyChargesOnceAndAnotherOneTwice(t *testing.T) {
	synctest.Test(t, testARepeatedKeyChargesOnceAndAnotherOneTwice)
}

func testARepeatedKeyChargesOnceAndAnotherOneTwice(t *testing.T) {
	b := New(1, Faults{})
	server := memnet.NewServer(b)
	defer server.Close()
	for _, key := range []string{"k1", "k1", "k2"} {
		if got := pay(t, server.URL, key, "p"); got != http.StatusCreated {
			t.Fatalf("status %d", got)
		}
	}
	if got, want := b.Counts(), (Counts{Calls: 3, Charged: 1, Twice: 1}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestTheBankFailsBeforeAndAfterTheEffect(t *testing.T) {
	synctest.Test(t, testTheBankFailsBeforeAndAfterTheEffect)
}

func testTheBankFailsBeforeAndAfterTheEffect(t *testing.T) {
	for _, c := range []struct {
		faults Faults
		status int
		want   Counts
	}{
		{Faults{Fails: 1}, http.StatusInternalServerError, Counts{Calls: 1, Failures: 1}},
		{Faults{Drops: 1}, 0, Counts{Calls: 1, Failures: 1, Charged: 1}},
		{Faults{Hangs: 1}, 0, Counts{Calls: 1, Failures: 1}},
	} {
		b := New(1, c.faults)
		server := memnet.NewServer(b)
		if got := pay(t, server.URL, "k", "p"); got != c.status {
			t.Errorf("%+v: status %d, want %d", c.faults, got, c.status)
		}
		if got := b.Counts(); got != c.want {
			t.Errorf("%+v: %+v, want %+v", c.faults, got, c.want)
		}
		server.Close()
	}
}

func TestTheBankNotesWhoComesBeforeRetryAfter(t *testing.T) {
	synctest.Test(t, testTheBankNotesWhoComesBeforeRetryAfter)
}

func testTheBankNotesWhoComesBeforeRetryAfter(t *testing.T) {
	b := New(1, Faults{PerSecond: 1})
	server := memnet.NewServer(b)
	defer server.Close()
	for i, want := range []int{http.StatusCreated, http.StatusTooManyRequests, http.StatusTooManyRequests} {
		if got := pay(t, server.URL, fmt.Sprint(i), fmt.Sprint(i)); got != want {
			t.Errorf("request %d: status %d, want %d", i, got, want)
		}
	}
	if got := b.Counts(); got.Throttled != 2 || got.Early != 1 {
		t.Errorf("%+v", got)
	}
}

package httpout

import (
	"io"
	"net/http"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAFunctionGetsTheAnswerToItsRequest(t *testing.T) {
	virtual.Test(t, testAFunctionGetsTheAnswerToItsRequest)
}

func testAFunctionGetsTheAnswerToItsRequest(t *testing.T) {
	var keys []string
	bank := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Method != "POST" || r.URL.String() != "/v1/charges?now=1" || string(body) != `{"cents":5}` || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s %s %s %v", r.Method, r.URL, body, r.Header)
		}
		keys = append(keys, r.Header.Get("Idempotency-Key"))
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		io.WriteString(w, `{"id": 17}`)
	}))
	defer bank.Close()
	l := start(t, egress(bank.URL+"/v1/"))
	l.send("ada", `{"path":"charges?now=1","json":{"cents":5},"tag":["a/b","c"]}`)
	l.await(1)
	a := l.answers[0]
	if string(a.Tag) != `["a/b","c"]` || a.Status != 201 || string(a.JSON) != `{"id":17}` || a.Headers["content-type"] != "application/json" || l.who[0] != "shop/account/ada" {
		t.Errorf("%s got %+v", l.who[0], a)
	}
	if len(keys) != 1 || keys[0] != idOf("app/x/0/1").String() {
		t.Errorf("it was made with the keys %q", keys)
	}
}

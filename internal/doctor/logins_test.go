package doctor

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

func TestAServerThatRefusesTheWorkersIsBroken(t *testing.T) {
	server := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	defer server.Close()
	m := &module.Module{Endpoints: []module.Endpoint{{
		Functions: module.Pattern{Namespace: "shop", Name: "*"}, URLPathTemplate: server.URL, Wiring: "w1", Transport: module.DefaultTransport(module.TransportAsync),
	}}}
	got := moduleFitsCode(&Facts{Code: compareCode(t.Context(), Settings{Module: m, Endpoints: true, Dial: memnet.Dial})})
	if len(got) != 1 || got[0].status != Broken || !strings.Contains(fmt.Sprint(got), "--function-token-file") {
		t.Errorf("%+v", got)
	}
}

func TestATokenIsFetchedForEachLogin(t *testing.T) {
	server := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, secret, _ := r.BasicAuth(); secret != "right" {
			http.Error(w, `{"error": "invalid_client"}`, http.StatusUnauthorized)
			return
		}
		fmt.Fprint(w, `{"access_token": "t"}`)
	}))
	defer server.Close()
	m := &module.Module{Logins: []module.Login{
		{For: []string{"shop/*"}, TokenURL: server.URL, ClientID: "shop", ClientSecret: "right"},
		{For: []string{"shop/bank"}, TokenURL: server.URL, ClientID: "shop", ClientSecret: "wrong"},
	}}
	got := fetchTokens(t.Context(), Settings{Module: m, Endpoints: true, Dial: memnet.Dial})
	if got[0] != (Login{For: "shop/*"}) || !strings.Contains(got[1].Error, "invalid_client") {
		t.Errorf("%+v", got)
	}
}

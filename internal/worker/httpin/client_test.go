package httpin

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestAnIDThatAProxyHasChangedIsRefused(t *testing.T) {
	readAtBoth(t, unchanged, func(_ *testing.T, a *application, w *fake) {
		meant := fmt.Sprintf("%x", sha256.Sum256([]byte("a//b")))
		a.store("a//b", "limit", values.Long, "1")
		for _, method := range []string{"GET", "POST"} {
			w.request(method, "/shop/account/a/b", "1", idHeader, meant).gets(400, "a proxy has changed the id")
			w.request(method, "/shop/account/a%2F%2Fb", "1", idHeader, meant).gets(200, "1")
		}
	})
}

func TestAReadTellsATypedClientWhichStatesAreOpen(t *testing.T) {
	readAtBoth(t, func(in *module.HTTPIngress) { in.Functions[0].Read = []string{"limit", "a,ü"} }, func(t *testing.T, a *application, w *fake) {
		a.store("c-7", "limit", values.Long, "1")
		for id, status := range map[string]int{"c-7": 200, "empty": 404} {
			for purpose, want := range map[string]string{"read": "limit,a%2C%C3%BC", "": ""} {
				c := w.request("GET", "/shop/account/"+id, "", clientHeader, purpose)
				c.gets(status, "")
				if got := c.answer.Header().Get(readableHeader); got != want {
					t.Errorf("%s for the purpose %q: got %q, want %q", id, purpose, got, want)
				}
			}
		}
	})
}

func TestATypedClientReadsTheStatusOfAFailedRunFromItsHistory(t *testing.T) {
	readAtBoth(t, func(in *module.HTTPIngress) { in.Functions[0].Read = []string{"status"} }, func(_ *testing.T, a *application, w *fake) {
		read := func(purpose string) *client { return w.request("GET", "/shop/account/k", "", clientHeader, purpose) }
		a.store("k", "history", workflow.HistoryType, `{"end":{"state":"done"}}`)
		read(statusPurpose).gets(404, "none of the states")
		a.store("k", "history", workflow.HistoryType, `{"end":{"state":"failed","at":1000,"reason":"why"}}`)
		read(statusPurpose).reads(`{"status":{"state":"failed","since":"1970-01-01T00:00:01Z","reason":"why"}}`)
		read("").gets(404, "none of the states")
		a.store("k", "ended", workflow.EndedType, `{"state":"done"}`)
		read(statusPurpose).reads(`{"status":{"state":"done","since":"1970-01-01T00:00:00Z"}}`)
	})
}

func TestOnlyANumberPassesAsTheVersionOfAStart(t *testing.T) {
	for version, want := range map[string]string{"2": "2", "": "start", "-1": "start", "two": "start"} {
		if got := appendPurpose(nil, http.Header{clientHeader: {"start"}, versionHeader: {version}}); string(got[0].Value) != want {
			t.Errorf("the version %q gives the metadata %q", version, got)
		}
	}
}

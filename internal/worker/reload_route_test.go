package worker

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestAnEgressLogsInAtItsEndpointAndFollowsItAtAReload(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := &guarded{service: &asked{keys: map[string][]string{}}}
		g.secret.Store("first")
		tokens := memnet.NewServer(http.HandlerFunc(g.issue))
		t.Cleanup(tokens.Close)
		server := memnet.NewServer(g.guard(func(out http.ResponseWriter, in *http.Request) {
			if !strings.HasSuffix(in.URL.Path, "/") {
				g.service.ServeHTTP(out, in)
				return
			}
			request, _ := io.ReadAll(in.Body)
			answer, _ := g.invoke(in.Context(), protocol.TypeName{}, request)
			out.Header().Set("Content-Type", "application/octet-stream")
			_, _ = out.Write(answer)
		}))
		t.Cleanup(server.Close)
		text := replaced("http://localhost:1/", server.URL+"/old/") + "---\nkind: statefun-kafka.v1/http-egress\nspec: {id: test/bank, endpoint: test/*}\n" +
			"---\nkind: statefun-kafka.v1/login\nspec: {for: [test/*], clientId: shop, clientSecret: first, tokenUrl: \"" + tokens.URL + "\"}\n"
		g.lab = newLab(t, setting{module: text, partitions: 1}, askService)
		g.file = newModuleFile(g.lab, text)
		g.up()
		g.succeeds("a")
		g.file.change("/old/", "/new/")
		g.succeeds("b")
		if a, b := g.service.of("old/a"), g.service.of("new/b"); len(a) != 1 || len(b) != 1 || g.refused.Load() > 0 {
			t.Errorf("the old URL has got %q and the new one %q, with %d refusals", a, b, g.refused.Load())
		}
	})
}

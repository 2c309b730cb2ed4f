package module

import (
	"strings"
	"testing"
	"time"
)

// withCanary is a module whose endpoint has a URL, further keys and a canary.
func withCanary(url, more, canary string) string {
	return endpointURL(url) + more + "  canary:" + canary + "\n---\n" +
		"kind: io.statefun.kafka.v1/ingress\nspec: {id: a/in, address: \"kafka:9092\", consumerGroupId: a, topics: [{topic: t, valueType: a/v, targets: [a/b]}]}\n"
}

func TestACanaryIsCalledAsItsEndpointButOnce(t *testing.T) {
	const okhttp = "  maxAttempts: 5\n  transport: {type: io.statefun.transports.v1/okhttp, timeouts: {read: 1s}}\n"
	e := mustLoad(t, withCanary("http://old", okhttp, ` {urlPathTemplate: "http://next/{function.name}", share: 0.5%, call: 2s}`)).Endpoints[0]
	c := e.CanaryEndpoint()
	if e.Canary.Share != 0.5 || c.URLPathTemplate != "http://next/{function.name}" || c.MaxAttempts != 1 || c.Canary != nil || e.MaxAttempts != 5 {
		t.Errorf("the canary is %+v, and is called as %+v", e.Canary, c)
	}
	if got := c.Transport; got.Check() != nil || got.Kind != TransportOkHTTP || got.Call != 2*time.Second || got.Read != time.Second {
		t.Errorf("its transport is %+v: %v", got, got.Check())
	}
	const tls = "  transport: {trust_cacerts: /ca.pem, client_cert: /c.pem, client_key: /k.pem}\n"
	e = mustLoad(t, withCanary("https://old", tls, ` {urlPathTemplate: "https://next", share: 5%}`)).Endpoints[0]
	if got := e.CanaryEndpoint().Transport; got.Call != 10*time.Second || got.TrustCACerts != e.Transport.TrustCACerts || got.ClientKey == "" {
		t.Errorf("its transport is %+v", got)
	}
}

func TestWhatIsWrongWithACanaryIsNamed(t *testing.T) {
	t.Parallel()
	for canary, want := range map[string]string{
		` {share: 5%}`:                                            `spec.canary: missing key "urlPathTemplate"`,
		` {urlPathTemplate: "https://n"}`:                         `spec.canary: missing key "share"`,
		` {urlPathTemplate: "https://n", share: 0.05}`:            `spec.canary.share: "0.05" is not a share`,
		` {urlPathTemplate: "https://n", share: 101%}`:            `spec.canary.share: "101%" is not a share`,
		` {urlPathTemplate: "https://n", share: 5%, call: 0s}`:    `spec.canary.call: `,
		` {urlPathTemplate: "https://n", share: 5%, cal: 1s}`:     `unknown key "cal"`,
		` {urlPathTemplate: "next/statefun", share: 5%}`:          `spec.canary.urlPathTemplate: the URL has no scheme`,
		` {urlPathTemplate: "http+unix:///a.sock", share: 5%}`:    `spec.canary.urlPathTemplate: the async transport does not support Unix sockets`,
		` {urlPathTemplate: "https://old", share: 5%}`:            `the canary has the URL of its endpoint`,
		` {urlPathTemplate: "HTTP://n", share: 5%}`:               `the canary gets messages and states without TLS`,
		` {urlPathTemplate: "https://n/?key=hunter2", share: 5%}`: `urlPathTemplate: "https://n/?…"`,
		"\n  share: 5%": `"share" belongs to "canary", which is empty`,
		" https://n":    `spec.canary: `,
	} {
		if said := allThatIsSaidOf(t, withCanary("https://old", "", canary)); !strings.Contains(said, want) || strings.Contains(said, "hunter2") {
			t.Errorf("canary:%s\ngives %s\nwant %s", canary, said, want)
		}
	}
}

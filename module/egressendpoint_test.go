package module

import (
	"strings"
	"testing"
	"time"
)

func stepOf(keys string) string { return docOf(kindHTTPEgress, "spec", "id: shop/step.ask, "+keys) }

func TestAnEgressHasTheEndpointAndTheLoginThatServeItsFunctions(t *testing.T) {
	own := docOf(kindEndpointV2, "override", `functions: shop/*, urlPathTemplate: "https://moved/"`) + loginOf("for: [shop/*], tokenFile: /t") +
		docOf(kindEndpointV2, "spec", `functions: shop/b, urlPathTemplate: "https://b/"`)
	for functions, want := range map[string]string{"shop/*": "https://moved/", "shop/a": "https://moved/", "shop/b": "https://b/"} {
		m, err := besideGenerated(t, own+stepOf("endpoint: "+functions))
		if err != nil {
			t.Fatal(err)
		}
		e := m.HTTPEgresses[2]
		if l := m.EgressLogin(e.ID); e.Endpoint.URLPathTemplate != want || (l == nil) != (functions == "shop/b") {
			t.Errorf("%s: got %s with %v", functions, e.Endpoint.Shown(), l)
		}
		text, err := m.YAML()
		if err != nil {
			t.Fatal(err)
		}
		again, err := loadFiles(t, map[string]string{"m.yaml": string(text)}, []string{"m.yaml"}, Options{Strict: true})
		if err != nil || again.HTTPEgresses[2].Shown() != "endpoint "+functions {
			t.Errorf("%s: %v in\n%s", functions, err, text)
		}
	}
}

func TestAnOverrideGivesAnEgressAURLInPlaceOfItsEndpoint(t *testing.T) {
	m, err := besideGenerated(t, stepOf("endpoint: shop/*")+docOf(kindHTTPEgress, "override", `id: shop/step.ask, endpoint: null, url: "https://gpu/"`))
	if err != nil || m.HTTPEgresses[2].Shown() != "https://gpu/" {
		t.Fatal(m, err)
	}
}

func TestProblemsOfAnEgressWithAnEndpoint(t *testing.T) {
	for _, c := range [][2]string{
		{stepOf("endpoint: shoq/*"), "no endpoint serves shoq/*"},
		{stepOf(`endpoint: shop/*, url: "https://x/"`), "spec.url: cannot be given with endpoint"},
		{stepOf("endpoint: shop/*, trust_cacerts: /ca"), "spec.trust_cacerts: cannot be given with endpoint"},
		{stepOf("endpoint: shop/*, drain: 2h"), "spec.drain"},
		{stepOf("endpoint: shop/*") + loginOf("for: [shop/step.ask], tokenFile: /t"), "has the log-in of its endpoint"},
		{stepOf("endpoint: shop/*, headers: {Authorization: x}") + loginOf("for: [shop/*], tokenFile: /t"), "the log-in sets the header Authorization"},
	} {
		if _, err := besideGenerated(t, c[0]); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %s", c[0], err, c[1])
		}
	}
}

func TestTheDrainOfAnEgressIsTheDefaultOfTheApplication(t *testing.T) {
	egresses := stepOf("endpoint: shop/*, drain: 30s") + docOf(kindHTTPEgress, "override", "id: shop/pay, drain: 1min")
	for keys, want := range map[string]time.Duration{"id: shop": time.Minute, "drain: 0s": 0, "drain: 5min": 5 * time.Minute} {
		m, err := besideGenerated(t, egresses+docOf(kindApplication, "spec", keys))
		if err != nil || m.Application.Drain == nil || *m.Application.Drain != want {
			t.Errorf("%s: got %+v, %v", keys, m, err)
		}
	}
}

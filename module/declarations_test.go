package module

import (
	"strings"
	"testing"
)

const generatedForTheWeb = `kind: io.statefun.endpoints.v2/http
spec: {functions: a/*, urlPathTemplate: "http://functions/", wiring: w1}
---
kind: io.statefun.kafka.v1/egress
spec: {id: a/kafka, address: "staging:1", application: shop}
---
kind: statefun-kafka.v1/http-egress
spec: {id: a/bank, url: "https://sandbox/", timeout: 1d, perSecond: "${RATE:-5}"}
---
kind: statefun-kafka.v1/http-egress
override: {id: a/bank, concurrent: 7}
---
kind: statefun-kafka.v1/http-ingress
spec: {listen: "127.0.0.1:8080", functions: [{function: a/f, read: [x, z]}]}
`

func TestDifferencesBetweenModuleAndCode(t *testing.T) {
	m, err := loadText(t, generatedForTheWeb, Options{Getenv: func(string) (string, bool) { return "", false }})
	if err != nil {
		t.Fatal(err)
	}
	for parts, want := range map[string]string{
		`"HTTP egress a/bank": {"url": "https://sandbox", "timeout": "24h", "maxAnswer": 262144}`: "",
		`"HTTP egress a/bank": {"perSecond": 1, "concurrent": 1}`:                                 "",
		`"HTTP egress a/bank": {"url": "https://bank"}`:                                           `HTTP egress a/bank: url is "https://sandbox" in the module and "https://bank" in the code`,
		`"web function a/f": {"read": ["z", "x"]}`:                                                "",
		`"web function a/f": {"read": null}`:                                                      `web function a/f: read is ["x","z"] in the module and not set in the code`,
		`"topic live-items": {}`:                                                                  "the module lacks topic live-items",
		`"topic ${STAGE}-items": {}`:                                                              "",
	} {
		found, err := m.Differences(&m.Endpoints[0], []byte(`{"wiring": "w1", "parts": {`+parts+`}}`))
		if got := strings.Join(found, "; "); got != want || err != nil {
			t.Errorf("%s: got %q (%v), want %q", parts, got, err, want)
		}
	}
	if _, err := m.Differences(&m.Endpoints[0], []byte("{}")); err == nil {
		t.Error("an answer that lists nothing counts as agreement")
	}
}

func TestAnEgressNamesTheApplicationAndItsCluster(t *testing.T) {
	const named = "---\nkind: statefun-kafka.v1/application\nspec: {id: mine}\n"
	for name, c := range map[string]struct {
		text, id  string
		elsewhere bool
	}{
		"generated":                  {generatedForTheWeb, "shop", false},
		"with an id of the user":     {generatedForTheWeb + named, "mine", false},
		"with an overridden address": {generatedForTheWeb + "---\nkind: io.statefun.kafka.v1/egress\noverride: {address: 'far:1'}\n", "shop", true},
		"without the key":            {strings.Replace(generatedForTheWeb, ", application: shop", "", 1) + named, "mine", true},
	} {
		m, err := loadText(t, c.text, Options{Brokers: []string{"production:1"}, Getenv: func(string) (string, bool) { return "", false }})
		if err != nil {
			t.Fatal(err)
		}
		if other := m.Egresses[0].OtherCluster; m.Application.ID != c.id || (other != nil) != c.elsewhere {
			t.Errorf("%s: the id is %q, and the other cluster %q", name, m.Application.ID, other)
		}
	}
}

func TestAWordThatSwitchesWiringIsNoDigest(t *testing.T) {
	for word, want := range map[string]struct {
		digest   string
		warnings int
	}{"null": {}, "none": {}, "None": {}, "false": {}, "off": {}, `"null"`: {}, "0": {}, "true": {"", 1}, "release-7": {"release-7", 0}} {
		text := generatedForTheWeb + "---\nkind: io.statefun.endpoints.v2/http\noverride: {wiring: " + word + "}\n"
		m, err := loadText(t, text, Options{Strict: true, Getenv: func(string) (string, bool) { return "", false }})
		if err != nil {
			t.Fatal(err)
		}
		if got := m.Endpoints[0].Wiring; got != want.digest || len(m.Warnings) != want.warnings {
			t.Errorf("wiring: %s gives the digest %q and the warnings %v", word, got, m.Warnings)
		}
	}
}

package module

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

const oauthClient = `tokenUrl: "https://l/t", clientId: shop, clientSecret: "${CLIENT}"`

func loginOf(keys string) string { return docOf(kindLogin, "spec", keys) }

func TestALoginBelongsToWhatItNamesExactlyAndShowsNoSecret(t *testing.T) {
	m, err := besideGenerated(t, loginOf("for: [shop/*, shop/pay], scope: [a, b], "+oauthClient))
	if err != nil || len(m.Warnings) > 0 {
		t.Fatal(m, err)
	}
	l := m.EndpointLogin(m.Endpoints[0].Functions)
	if l == nil || l != m.EgressLogin(m.HTTPEgresses[0].ID) || m.EgressLogin(m.HTTPEgresses[1].ID) != nil {
		t.Fatalf("got %v", m.Logins)
	}
	if l.ClientSecret != "s3same" || l.Scope != "a b" || l.Header != "Authorization" {
		t.Errorf("got %q, %q, %q", l.ClientSecret, l.Scope, l.Header)
	}
	m.Logins = append(m.Logins, Login{ClientSecret: "s3same"}) // as if the file had the secret itself
	asYAML, errYAML := m.YAML()
	asJSON, errJSON := json.Marshal([]any{m.Logins, m.Settings()})
	if all := fmt.Sprintf("%s %s %v %+v %#v", asYAML, asJSON, l, m.Logins, m.Logins); strings.Contains(all, "s3same") || errYAML != nil || errJSON != nil {
		t.Errorf("got %s, %v, %v", all, errYAML, errJSON)
	}
}

func TestProblemsOfLogins(t *testing.T) {
	const pay, file = "for: [shop/pay], ", "for: [shop/pay], tokenFile: /t"
	checkOwnProblems(t, map[string]string{
		loginOf("tokenFile: /t"):                                                                                         `own.yaml:3: spec: missing key "for" (add a line such as for: [shop/*, shop/bank])`,
		loginOf("for: shop/pay, tokenFile: /t"):                                                                          `own.yaml:3: spec.for: must be a list, found text (write for: [shop/*, shop/bank])`,
		loginOf("for: [shop/pax], tokenFile: /t"):                                                                        `own.yaml:3: the log-in is for "shop/pax", which is neither`,
		loginOf("for: [shop/pay]"):                                                                                       `own.yaml:3: spec: the log-in does not say where its token comes from`,
		loginOf(file) + loginOf(file):                                                                                    `own.yaml:6: spec.for[0]: shop/pay has two log-ins, the first at own.yaml:3`,
		loginOf(file + ", scope: a"):                                                                                     `own.yaml:3: spec.scope: cannot be given with tokenFile`,
		loginOf(file + ", header: x-kept"):                                                                               `own.yaml:3: the log-in sets the header x-kept, which HTTP egress shop/pay at generated.yaml:12 has already`,
		loginOf(file + ", header: Idempotency-Key"):                                                                      `own.yaml:3: the log-in sets the header Idempotency-Key`,
		loginOf(file + `, header: "Authorization: Bearer abc"`):                                                          `own.yaml:3: spec.header: must be only the name of a header`,
		loginOf(pay + `tokenUrl: "https://l", clientId: a, clientSecret: c, audience: 007`):                              `own.yaml:3: spec.audience: must be text, found a number`,
		loginOf(pay + `tokenUrl: "https://l", clientId: a, clientSecret: c, scope: [007]`):                               `own.yaml:3: spec.scope[0]: must be text, found a number`,
		loginOf(pay + oauthClient + ", assertionFile: /a"):                                                               `own.yaml:3: spec.assertionFile: cannot be given with clientSecret`,
		loginOf(pay + `tokenUrl: "https://l", clientId: a`):                                                              `own.yaml:3: spec: missing key "clientSecret" (add a line such as clientSecret: `,
		loginOf(pay + `tokenUrl: "https://l", clientId: a, clientSecret: 007`):                                           `own.yaml:3: spec.clientSecret: must be text, found a number (put it in quotes)`,
		loginOf(pay + `tokenUrl: "https://a:b@l", clientId: a, clientSecret: c`):                                         `own.yaml:3: spec.tokenUrl: the URL says who logs in`,
		loginOf(pay + `tokenUrl: l/token, clientId: a, clientSecret: c`):                                                 `own.yaml:3: spec.tokenUrl: is not the URL of a token server`,
		loginOf(file) + docOf(kindEndpointV2, "spec", `functions: shop/pay, urlPathTemplate: "https://f/"`):              `own.yaml:3: the log-in is for shop/pay, which is both`,
		loginOf("for: [shop/*], tokenFile: /t") + docOf(kindEndpointV2, "override", `urlPathTemplate: "https://u:p@f/"`): `own.yaml:3: the URL of functions shop/* says who`,
	})
}

func TestTokensToOtherMachinesWithoutTLSCauseAWarning(t *testing.T) {
	both := loginOf("for: [shop/*, shop/pay], " + oauthClient)
	local := docOf(kindHTTPEgress, "override", `id: shop/pay, url: "http://localhost:1/"`)
	checkOwnWarnings(t, map[string]string{
		both + docOf(kindHTTPEgress, "override", `id: shop/pay, url: "http://pay/"`):     `own.yaml:3: the token for HTTP egress shop/pay goes to another machine`,
		both + local + docOf(kindEndpointV2, "override", `urlPathTemplate: "http://f/"`): `own.yaml:3: the token for functions shop/* goes to another machine`,
		both + docOf(kindLogin, "override", `tokenUrl: "http://l/t"`):                    `own.yaml:6: override.tokenUrl: the client's secret and its tokens go`,
	})
}

func TestATokenInThePlaceOfItsFileIsRefusedAndNotShown(t *testing.T) {
	for value, isToken := range map[string]bool{
		"eyJhbGciOiJub25lIn0.eyJzdWIiOiJzaG9wIn0.": true, "Bearer 3f9a1c07d2b84e65": true, "0b7e4c1a-93d2-4f58-a6e1-5c2d8f7b9a30": true, "q3/Zk8Rw1LmT0vXc7Yb2Hn+A==": true,
		"token": false, "secrets/payments-token-v2.txt": false, "./0b7e4c1a-93d2-4f58": false, "/run/0b7e4c1a-93d2-4f58/token": false,
		"token-2026-12-28.txt": false, "2026-12-28T04:30:00Z/token": false, "PAYMENTS_API_TOKEN": false, "secrets/PaymentsToken20261228.jwt": false,
		"tok_live_9fQ2xL7mB4vT8kZp": true, "bot-2026-12-28-q3Zk8Rw1LmT0": true, "73019465820174639528": true,
	} {
		for _, keys := range []string{"tokenFile: ", `tokenUrl: "https://l", clientId: a, assertionFile: `} {
			_, err := besideGenerated(t, loginOf("for: [shop/pay], "+keys+`"`+value+`"`))
			if (err != nil) != isToken || isToken && (!strings.Contains(err.Error(), "looks like a token") || strings.Contains(err.Error(), value)) {
				t.Errorf("%s%s: %v", keys, value, err)
			}
		}
	}
}

func TestALoginHasResourcesParametersAndACertificateInPlaceOfASecret(t *testing.T) {
	m, err := besideGenerated(t, loginOf(`for: [shop/pay], tokenUrl: "https://l/t", clientId: shop, client_cert: /c, client_key: /k, trust_cacerts: /ca, `+
		`resource: ["urn:a", "urn:b"], parameters: {account_id: "007", password: "${CLIENT}"}`))
	if err != nil || len(m.Warnings) > 0 {
		t.Fatal(m, err)
	}
	l := m.Logins[0]
	const want = "urn:a urn:b map[account_id:007 password:s3same] /c /k /ca\n"
	if got := fmt.Sprintln(l.Resource, l.Parameters, l.ClientCert, l.ClientKey, l.TrustCACerts); got != want {
		t.Errorf("got %s", got)
	}
	l.Parameters["api_key"] = "s3same" // as if the file had the secret itself
	shown, err := m.YAML()
	if all := fmt.Sprintf("%s %v", shown, m.Settings()); err != nil || strings.Contains(all, "s3same") || !strings.Contains(all, "007") {
		t.Errorf("got %s, %v", all, err)
	}
}

func TestProblemsOfTheRequestForAToken(t *testing.T) {
	const client, plain = oauthClient + ", ", `tokenUrl: "http://localhost", clientId: a, `
	for keys, want := range map[string]string{
		client + "parameters: {scope: a}":         "parameters.scope: the log-in has a key of its own",
		client + "parameters: {account: 007}":     "parameters.account: must be text",
		client + "parameters: {account: }":        "parameters.account: must be text",
		client + "parameters: a=b":                "parameters: must be a map",
		client + "client_cert: /c":                "client_cert: is given without client_key",
		client + "client_key_password: /p":        "client_key_password: is given without client_key",
		plain + "client_cert: /c, client_key: /k": "client_cert: needs TLS",
		"tokenFile: /t, resource: a":              "resource: cannot be given with tokenFile",
	} {
		checkOwnProblems(t, map[string]string{loginOf("for: [shop/pay], " + keys): "own.yaml:3: spec." + want})
	}
}

func TestAnAssertionOrAKeyAmongTheParametersIsNotShown(t *testing.T) {
	for _, name := range []string{"assertion", "api_key", "subject_token"} {
		shown, err := json.Marshal(Login{Parameters: map[string]string{name: "s3same"}}.print())
		ofRegistry := Property{Key: "bearer.auth.parameter." + name, Value: "s3same"}
		if all := fmt.Sprintf("%s %v", shown, ofRegistry); err != nil || strings.Contains(all, "s3same") {
			t.Errorf("got %s, %v", all, err)
		}
	}
}

func TestTheTokenOfTheFlagIsForEndpointsWithoutCredentials(t *testing.T) {
	text := loginOf("for: [own/*], tokenFile: /own") + "---\n" + tail + "\n"
	for name, url := range map[string]string{"own": "https://f/", "user": "https://u:p@f/", "plain": "http://f/"} {
		text += docOf(kindEndpointV2, "spec", fmt.Sprintf("functions: %s/*, urlPathTemplate: %q", name, url))
	}
	m, err := loadFiles(t, map[string]string{"m.yaml": text}, []string{"m.yaml"}, Options{FunctionTokenFile: "/flag"})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"own/*": "/own", "user/*": "", "plain/*": "/flag"} {
		if got := cmp.Or(m.loginFor(name), &Login{}).TokenFile; got != want {
			t.Errorf("the token of %s is in %q, want %q", name, got, want)
		}
	}
}

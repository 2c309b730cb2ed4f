package module

import (
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/webnames"
)

func webFunction(keys string) string {
	return httpFunctions("[{function: tail/f, "+keys+"}]") + tail
}

func TestTheTypesThatClientsMaySend(t *testing.T) {
	for keys, want := range map[string][]string{
		"valueType: tail/v":                                  {"tail/v"},
		"valueType: tail/v, types: []":                       {"tail/v"},
		"valueType: tail/v, types: [tail/w, tail/v, tail/w]": {"tail/v", "tail/w"},
		"valueType: tail/v, anonymous: true":                 {"tail/v"},
		"valueType: statefun.http/WebRequest":                {"statefun.http/WebRequest"},
	} {
		m := mustLoad(t, webFunction(keys))
		if got := m.HTTPIngresses[0].Functions[0].Types; !slices.Equal(got, want) {
			t.Errorf("%s: the types are %q, want %q", keys, got, want)
		}
	}
}

func TestKeysOfAFunctionForWebClientsThatAreWrong(t *testing.T) {
	for keys, want := range map[string]string{
		"valueType: tail/v, types: [Pay]":                      `"Pay" is no message type`,
		"valueType: tail/v, types: [tail/*]":                   `"tail/*" is no message type`,
		"valueType: tail/v, types: tail/w":                     "list",
		"valueType: tail/v, types: [statefun.http/Answer]":     "from the worker only",
		"valueType: statefun.http/WebRequest, types: [tail/v]": "remove types",
		"valueType: tail/v, headers: [authorization]":          "credentials",
		"valueType: tail/v, headers: [Cookie]":                 "credentials",
		"valueType: tail/v, headers: [statefun.kafka/id]":      "not the name of a header",
		"valueType: tail/v, headers: [X-*-Id]":                 "is no name",
		"valueType: tail/v, query: [access_token]":             "credentials",
		"valueType: tail/v, handshake: true":                   "whole requests",
		"valueType: tail/v, keyHeader: Authorization":          "credentials",
	} {
		if _, err := loadText(t, webFunction(keys), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}

func TestAStarLeavesSecretsOutAndANamedSecretGetsAWarning(t *testing.T) {
	m := mustLoad(t, webFunction(`valueType: tail/v, types: [], headers: ["*", X-Gitlab-Token], query: ["*"], keyHeader: Ce-Id, anonymous: true`))
	if got := lines(m.Warnings); !strings.Contains(got, "X-Gitlab-Token looks like a secret") || len(m.Warnings) != 1 {
		t.Errorf("the warnings are %q", got)
	}
	f := m.HTTPIngresses[0].Functions[0]
	for name, want := range map[string]bool{
		"Ce-Partitionkey": true, "Ce-Authtype": true, "Stripe-Signature": true, "x-gitlab-token": true, "Authorization": false, "Cookie": false, "X-Api-Key": false,
		"X-Auth": false, "X-Amzn-Oidc-Data": false, "Cf-Access-Jwt-Assertion": false, "statefun.kafka/id": false, "Statefun-Forwarded": false, "Connection": false,
	} {
		if webnames.HeaderPasses(f.Headers, name) != want {
			t.Errorf("header %s reaches the function: %t", name, !want)
		}
	}
	for name, want := range map[string]bool{"team": true, "access_token": false, "api_key": false, "key": false, "client_secret": false} {
		if webnames.ParameterPasses(f.Query, name) != want {
			t.Errorf("parameter %s reaches the function: %t", name, !want)
		}
	}
	checkPrinted(t, m, Options{})
}

func TestOtherMachinesNeedNoTokensIfAllFunctionsAreAnonymous(t *testing.T) {
	public := strings.Replace(webFunction("valueType: tail/v, anonymous: true"), "127.0.0.1", "0.0.0.0", 1)
	mustLoad(t, public)
	mixed := strings.Replace(public, "true}", "true}, {function: tail/g, valueType: tail/v}", 1)
	if _, err := loadText(t, mixed, Options{}); err == nil || !strings.Contains(err.Error(), "give tokens") {
		t.Errorf("a function that needs a token has none: %v", err)
	}
}

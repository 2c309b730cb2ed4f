package module

import (
	"strings"
	"testing"
)

func TestProblemsOfARecording(t *testing.T) {
	for keys, want := range map[string]string{
		"{share: 5%}":                       `spec.recording: missing key "functions"`,
		"{functions: []}":                   "nothing would be recorded",
		"{functions: a/b}":                  "must be a list",
		"{functions: ['*']}":                "is not of the form namespace/name",
		"{functions: [a/b], share: 0.5}":    "a per cent sign",
		"{functions: [a/b], share: 0%}":     "to record nothing, remove recording",
		"{functions: [a/b], keep: 7}":       "write a unit",
		"{functions: [a/b], calls: Failed}": "failed",
		"{functions: [a/b], mask: ['']}":    "must not be empty",
	} {
		_, err := loadText(t, "kind: statefun-kafka.v1/application\nspec: {id: app, recording: "+keys+"}\n---\n"+tailEndpoint+tailIngress, Options{})
		if got := problemLines(t, err); !strings.Contains(got, want) || strings.Contains(got, "\n") {
			t.Errorf("%s: %s", keys, got)
		}
	}
}

func TestRecordedFunctionsThatNobodyServesAreWarnedOf(t *testing.T) {
	application := "kind: statefun-kafka.v1/application\nspec: {id: app, recording: {functions: [shop/*, shop/cart, shpo/*, shop/crat]}}\n---\n"
	m, err := loadText(t, application+"kind: io.statefun.endpoints.v2/http\nspec: {functions: shop/cart, urlPathTemplate: 'http://h/'}\n---\n"+tailEndpoint+tailIngress, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if len(m.Warnings) != 2 || !strings.Contains(m.Warnings[0].Error()+m.Warnings[1].Error(), "shpo/*") {
		t.Errorf("the warnings are %v", m.Warnings)
	}
}

func TestAStarOfAMaskStandsForAnyText(t *testing.T) {
	r := Recording{Mask: []string{"card*", "*/Pay*ment", "pin", "a*a*a"}}
	for name, want := range map[string]bool{
		"card": true, "cardNumber": true, "discard": false, "com.shop/Payment": true, "a/b/Pay-in-ment": true, "shop/Payments": false,
		"pin": true, "pins": false, "aaa": true, "aa": false, "": false,
	} {
		if r.Masks(name) != want {
			t.Errorf("%q is masked: %v", name, !want)
		}
	}
}

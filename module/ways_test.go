package module

import (
	"reflect"
	"strings"
	"testing"
)

func withWays(keys string) string {
	return docOf(kindIngress, "override", "topics: [{topic: a, "+keys+"}]")
}

func TestWaysAreReadAsTheyArePrinted(t *testing.T) {
	m, err := besideGenerated(t, withWays("reaches: [shop/b, shop/c], ways: [{from: shop/a, to: [shop/b, shop/c]}, {from: shop/b}]"))
	if err != nil || len(m.Warnings) > 0 {
		t.Fatal(m, err)
	}
	fn := func(name string) TypeName { return TypeName{Namespace: "shop", Name: name} }
	want := []Way{{From: fn("a"), To: []TypeName{fn("b"), fn("c")}}, {From: fn("b")}}
	text, err := m.YAML()
	if err != nil {
		t.Fatal(err)
	}
	again, err := loadFiles(t, map[string]string{"printed.yaml": string(text)}, []string{"printed.yaml"}, Options{Strict: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, read := range []*Module{m, again} {
		if got := read.Ingresses[0].Topics[0].Ways; !reflect.DeepEqual(got, want) {
			t.Errorf("got %v from\n%s", got, text)
		}
	}
}

func TestWaysThatCannotBeMeantAreRefused(t *testing.T) {
	for keys, want := range map[string]string{
		"ways: [{to: [shop/b]}]":                 `missing key "from"`,
		"ways: [{from: shop/a, too: [shop/b]}]":  `unknown key "too"`,
		"ways: [{from: shop/a, to: [shop/*]}]":   "the ways of topic a name shop/*, which is a pattern",
		"ways: [{from: shop/a}, {from: shop/a}]": "topic a has two ways from shop/a",
	} {
		if _, err := besideGenerated(t, withWays(keys)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", keys, err, want)
		}
	}
}

func TestWaysThatContradictReachesGetAWarning(t *testing.T) {
	for keys, want := range map[string]string{
		"ways: [{from: shop/b}]":                    "topic a has a way from shop/b, which is not in its targets or reaches",
		"reaches: [shop/b], ways: [{from: shop/a}]": "topic a reaches shop/b, but none of its ways leads there",
	} {
		m, err := besideGenerated(t, withWays(keys))
		if err != nil || len(m.Warnings) != 1 || !strings.Contains(m.Warnings[0].Message, want) {
			t.Errorf("%s: got %v and %v, want %s", keys, m, err, want)
		}
	}
}

func TestAFunctionWithoutAWayMayLeadToAnyOther(t *testing.T) {
	m, err := besideGenerated(t, withWays("reaches: [shop/b, shop/c], ways: [{from: shop/a, to: [shop/b]}]"))
	if err != nil || len(m.Warnings) > 0 {
		t.Fatal(m, err)
	}
}

package module

import (
	"strings"
	"testing"
)

func TestTimersArePrintedAndCanBeOverridden(t *testing.T) {
	m, err := besideGenerated(t, docOf(kindTimers, "spec", "function: shop/order, timesOut: [shop/quote]")+
		docOf(kindTimers, "spec", "function: shop/cart, timesOut: [shop/quote]")+docOf(kindTimers, "override", "function: shop/cart, timesOut: []"))
	if err != nil || len(m.Timers) != 2 || m.Timers[0].TimesOut[0].Name != "quote" || len(m.Timers[1].TimesOut) != 0 {
		t.Fatal(m, err)
	}
	if text, err := m.YAML(); err != nil || !strings.Contains(string(text), "function: shop/cart\n  timesOut: []") {
		t.Errorf("got %s, %v", text, err)
	}
}

func TestTimersThatWouldHaveNoEffectAreNamed(t *testing.T) {
	order := docOf(kindTimers, "spec", "function: shop/order, timesOut: [shop/quote]")
	checkOwnProblems(t, map[string]string{
		docOf(kindTimers, "spec", "function: shop/order"):                     `own.yaml:3: spec: missing key "timesOut"`,
		docOf(kindTimers, "spec", "function: shop/*, timesOut: []"):           `own.yaml:3: spec.function: "shop/*" is no function`,
		docOf(kindTimers, "spec", "function: shop/order, timesOut: [shop/*]"): `own.yaml:3: shop/order times out shop/*, which is a pattern`,
		order + order: `own.yaml:6: the timers of shop/order are declared twice`,
	})
	checkOwnWarnings(t, map[string]string{
		docOf(kindTimers, "spec", "function: shop/order, timesOut: [bank/quote]"): `own.yaml:3: the timers of shop/order name bank/quote, which no endpoint`,
		order + docOf(kindApplication, "spec", "timersWaitFor: application"):      `own.yaml:3: timesOut of shop/order has no effect`,
	})
}

func TestTimeoutsAreComparedWithTheCode(t *testing.T) {
	m, err := besideGenerated(t, docOf(kindTimers, "spec", "function: shop/order, timesOut: [shop/quote, shop/supplier]"))
	if err != nil {
		t.Fatal(err)
	}
	for part, differences := range map[string]int{
		`"timers of shop/order": {"timesOut": ["shop/quote"]}`:               0,
		`"timers of shop/order": {"timesOut": ["shop/quote", "shop/check"]}`: 1,
		`"timers of shop/order": {"timesOut": []}`:                           1,
		`"timers of shop/cart": {"timesOut": ["shop/quote"]}`:                1,
	} {
		found, err := m.Differences(&Endpoint{Wiring: "same"}, []byte(`{"wiring": "same", "parts": {`+part+`}}`))
		if err != nil || len(found) != differences {
			t.Errorf("%s: got %q, %v", part, found, err)
		}
	}
}

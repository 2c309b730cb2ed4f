package module

import (
	"strings"
	"testing"
)

func TestAMisspeltFunctionUnderAPatternGetsAWarning(t *testing.T) {
	const base = `kind: io.statefun.endpoints.v2/http
spec: {functions: shop/*, urlPathTemplate: "https://f/"}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/topics
  address: kafka:9092
  consumerGroupId: shop
  topics: [{topic: a, valueType: shop/A, targets: [shop/order, shop/step1, shop/lock], reaches: [shop/quote, shop/order]}]
`
	topic := func(keys string) string {
		return docOf(kindIngress, "override", "topics: [{topic: b, valueType: shop/B, "+keys+"}]")
	}
	for text, want := range map[string]string{
		docOf(kindTimers, "spec", "function: shop/order, timesOut: [shop/qoute]"):                           `timesOut of shop/order names shop/qoute, which may be misspelt`,
		docOf(kindTimers, "spec", "function: shop/Order, timesOut: [shop/quote]"):                           `did you mean "shop/order"?`,
		docOf(kindApplication, "spec", "recording: {functions: [shop/orders]}"):                             `recording.functions names shop/orders`,
		docOf(kindSchedule, "spec", `id: shop/s, cron: "0 3 * * *", function: shop/ordr`):                   `schedule shop/s names shop/ordr`,
		topic("targets: [shop/cart], reaches: [shop/oder]"):                                                 `reaches of topic b names shop/oder`,
		topic("targets: [shop/ordre]"):                                                                      `targets of topic b names shop/ordre`,
		topic("targets: [shop/cart], reaches: [shop/step2, shop/unlock, shop/offer]"):                       "",
		docOf(kindTimers, "spec", "function: shop/order, timesOut: [shop/quote, shop/check]"):               "",
		topic("targets: [shop/import, shop/stock-eu], reaches: [shop/export, shop/stock-us, shop/orderV2]"): "",
		topic("targets: [shop/sum-1m, shop/shard_a], reaches: [shop/sum-1h, shop/shard_b]"):                 "",
		topic("targets: [shop/orders]") +
			docOf(kindEndpointV2, "spec", `functions: shop/orders, urlPathTemplate: "https://f/"`): "",
	} {
		m := mustLoad(t, base+text)
		if got := lines(m.Warnings); len(m.Warnings) != min(len(want), 1) || !strings.Contains(got, want) {
			t.Errorf("%s\ngot %q, want %q", text, got, want)
		}
	}
}

package check_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
)

const withWays = `
kind: io.statefun.endpoints.v2/http
spec: {functions: shop/*, urlPathTemplate: "http://127.0.0.1:1/"}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/in
  address: BROKER
  consumerGroupId: shop
  startupPosition: {type: earliest}
  backlogOrder: %s
  topics:
    - {topic: orders, valueType: shop/V, targets: [shop/order], reaches: [%s]}
    - {topic: goods, valueType: shop/V, targets: [shop/stock], reaches: [%s]}
`

func TestValidateNamesEachCycleThatSlowsABacklog(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ order, orders, goods, want string }{
		{"time", "shop/check, shop/stock", "", ""},
		{"arrival", "shop/check, shop/order", "", ""},
		{"time", "shop/check, shop/order", "", "shop/order is in a cycle by reaches of topic orders:"},
		{"time", "shop/cart, shop/check, shop/cart", "", "shop/cart is in a cycle by reaches of topic orders:"},
		{"time", "shop/stock", "shop/order", "shop/order is in a cycle by reaches of topic goods:"},
	} {
		file := clitest.WriteModule(t, fmt.Sprintf(withWays, c.order, c.orders, c.goods), "127.0.0.1:1")
		for _, format := range []string{"text", "json"} {
			out, _ := clitest.Run(t, clitest.ExitOK, []string{"validate", "--strict", "--output", format, file})
			if !strings.Contains(out, c.want) || strings.Count(out, "is in a cycle") != min(len(c.want), 1) {
				t.Errorf("%+v:\n%s", c, out)
			}
		}
	}
}

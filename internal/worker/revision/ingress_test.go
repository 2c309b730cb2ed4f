package revision

import (
	"fmt"
	"strings"
	"testing"
)

func TestAChangeOfIDsHasOneWarning(t *testing.T) {
	for _, c := range []struct {
		before, after string
		warnings      int
	}{
		{"", "id: {field: user},", 1},
		{"id: {field: user},", "", 1},
		{"id: {field: user},", "id: {field: shop},", 1},
		{"id: {field: user},", "id: {header: user},", 1},
		{"", "keyFormat: long,", 1},
		{"id: {header: user},", "id: {header: user}, keyFormat: hex,", 0},
		{"id: {field: user},", "id: {field: user}, tombstones: skip,", 0},
	} {
		with := func(keys string) string {
			return replace("topic: orders,", "topic: orders, valueFormat: json, "+keys)(shop)
		}
		changes := Compare(load(t, with(c.before)), load(t, with(c.after)), 4)
		if strings.Count(fmt.Sprint(changes), "warning: records may get other ids") != c.warnings || len(changes) == 0 || len(Refusals(changes)) > 0 {
			t.Errorf("from %q to %q: %v", c.before, c.after, changes)
		}
	}
}

func TestANewFunctionOfATableIsRefused(t *testing.T) {
	const table, latest = "first: true, startupPosition: {type: earliest}, ", "first: true, startupPosition: {type: latest}, "
	for _, c := range []struct {
		before, after string
		refused       bool
	}{
		{table + "targets: [shop/a]", table + "targets: [shop/a, shop/b]", true},
		{table + "targets: [shop/a]", table + "targets: [shop/b]", true},
		{"targets: [shop/a]", table + "targets: [shop/b, shop/a]", true},
		{table + "targets: [shop/a, shop/b]", table + "targets: [shop/b]", false},
		{"targets: [shop/a]", "targets: [shop/a, shop/b]", false},
		{latest + "targets: [shop/a]", latest + "targets: [shop/a, shop/b]", false},
		{"targets: [shop/a]", table + "targets: [shop/a], reaches: [shop/b]", false},
	} {
		with := func(keys string) string {
			return shop + "\n---\nkind: io.statefun.kafka.v1/ingress\nspec: {id: shop/tables, address: " + load(t, shop).Ingresses[0].Address +
				", consumerGroupId: shop, topics: [{topic: prices, valueType: shop/Price, " + keys + "}]}"
		}
		changes := Compare(load(t, with(c.before)), load(t, with(c.after)), 4)
		if strings.Contains(fmt.Sprint(changes), "shop/b would lack the rows") != c.refused || len(changes) == 0 || (len(Refusals(changes)) > 0) != c.refused {
			t.Errorf("from %q to %q: %v", c.before, c.after, changes)
		}
	}
}

func TestChangesOfBatches(t *testing.T) {
	with := func(batches string) string {
		return shop + "\n---\nkind: io.statefun.kafka.v1/ingress\nspec: {id: shop/more, address: " + load(t, shop).Ingresses[0].Address +
			", consumerGroupId: shop, topics: [{topic: prices, valueType: shop/Price, forwardHeaders: true, targets: [shop/a, shop/b], batches: [" + batches + "]}]}"
	}
	for _, c := range []struct{ before, after, warning string }{
		{"", "{function: shop/a}", toBatches},
		{"{function: shop/a}, {function: shop/b}", "{function: shop/b}", fromBatches},
		{"{function: shop/a}, {function: shop/b}", "{function: shop/a, size: 5}, {function: shop/b}", ""},
	} {
		changes := Compare(load(t, with(c.before)), load(t, with(c.after)), 4)
		if len(changes) == 0 || changes[0].Key != "batches.shop/a.size" || changes[0].Warning != c.warning || len(Refusals(changes)) > 0 {
			t.Errorf("from %q to %q: %v", c.before, c.after, changes)
		}
	}
}

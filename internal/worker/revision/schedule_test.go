package revision

import (
	"slices"
	"testing"
)

func TestSchedulesAndLoginsChangeWithoutARestart(t *testing.T) {
	const (
		nightly = "---\nkind: statefun-kafka.v1/schedule\nspec: {id: shop/nightly, cron: 0 3 * * *, function: shop/report}\n"
		client  = "---\nkind: statefun-kafka.v1/login\n" +
			"spec: {for: [shop/bank, shop/*], header: X-Token, tokenUrl: 'https://l/t?key=first', clientId: shop, clientSecret: s3same, parameters: {password: hush}}\n"
		whole = shop + bank + nightly + client
		name  = "log-in for shop/*, shop/bank: "
	)
	for _, test := range []struct {
		before, after string
		want          []string
	}{
		{"0 3 * * *", "0  3 * * *", nil},
		{"0 3 * * *", "0 4 * * *, zone: Asia/Tokyo", []string{"schedule shop/nightly: cron 0 3 * * * → 0 4 * * *", "schedule shop/nightly: zone UTC → Asia/Tokyo"}},
		{nightly, nightly + "---\nkind: statefun-kafka.v1/schedule\noverride: {paused: true}\n", []string{"schedule shop/nightly: paused false → true"}},
		{"id: shop/nightly", "id: shop/daily", []string{"schedule shop/nightly: removed", "schedule shop/daily: new"}},
		{"[shop/bank, shop/*]", "[shop/*, shop/bank]", nil},
		{"s3same", "0therwise", []string{name + "clientSecret (the difference is a secret)"}},
		{"key=first", "key=second", []string{name + "tokenUrl (the difference is a secret)"}},
		{"clientId: shop", "clientId: store", []string{name + "clientId shop → store"}},
		{"hush", "quiet", []string{name + "parameters.password (the difference is a secret)"}},
		{client, client + "---\nkind: statefun-kafka.v1/requires\nspec: {features: [forget]}\n", []string{"requires: features forget (new)"}},
		{client, "", []string{name + "removed"}},
	} {
		var got []string
		for _, c := range Compare(load(t, whole), load(t, replace(test.before, test.after)(whole)), 4) {
			got = append(got, c.String())
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%q: got %q, want %q", test.after, got, test.want)
		}
	}
}

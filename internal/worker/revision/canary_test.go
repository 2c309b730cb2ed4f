package revision

import (
	"slices"
	"strings"
	"testing"
)

func TestACanaryChangesWhileTheWorkerRuns(t *testing.T) {
	with := replace("key=one\n", "key=one\n  canary: {urlPathTemplate: \"http://b/?token=x\", share: 5%}\n")(shop)
	for _, test := range []struct{ before, after, want string }{
		{shop, with, "endpoint shop/*: canary.share 5% (new)"},
		{with, shop, "endpoint shop/*: canary.share 5%"},
		{with, replace("5%", "50%")(with), "endpoint shop/*: canary.share 5% → 50%"},
		{with, replace("token=x", "token=y")(with), "endpoint shop/*: canary.urlPathTemplate (the difference is a secret)"},
	} {
		changes := Compare(load(t, test.before), load(t, test.after), 4)
		named := slices.ContainsFunc(changes, func(c Change) bool { return strings.HasPrefix(c.String(), test.want) })
		if !named || slices.ContainsFunc(changes, func(c Change) bool { return c.Refused != "" }) {
			t.Errorf("got %v, want %s", changes, test.want)
		}
	}
}

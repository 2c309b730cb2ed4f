package revision

import (
	"maps"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// loginName names a log-in by what it is for, because it has no id. The order of those names means nothing.
func loginName(l *module.Login) string {
	return login + strings.Join(slices.Sorted(slices.Values(l.For)), ", ")
}

// logins compares the log-ins, also where the difference is a secret.
func (c *comparison) logins() {
	c.came(login, func(name string) {
		was, is := c.was.settings[name], c.is.settings[name]
		compare(was, is, func(key, before, after string) {
			if key != "for" {
				c.add(Change{Part: name, Key: key, Before: before, After: after})
			}
		})
		secretly := func(key string, differs bool) {
			if differs && was[key] == is[key] {
				c.add(Change{Part: name, Key: key, Before: was[key], After: is[key]})
			}
		}
		before, after := c.was.logins[name], c.is.logins[name]
		secretly("clientSecret", before.ClientSecret != after.ClientSecret)
		secretly("tokenUrl", before.TokenURL != after.TokenURL)
		for _, parameter := range slices.Sorted(maps.Keys(after.Parameters)) {
			secretly("parameters."+parameter, before.Parameters[parameter] != after.Parameters[parameter])
		}
	})
}

package module

import (
	"fmt"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/webnames"
)

// webNames reads a list of names of headers or query parameters.
func webNames(o *object, key string, check func(name string) error) (names []string) {
	for _, n := range o.children(key) {
		name, ok := n.text()
		if !ok {
			continue
		}
		example := name
		if prefix, isPattern := strings.CutSuffix(name, "*"); isPattern {
			example = prefix + "x"
		}
		if example == "" || strings.Contains(example, "*") {
			n.report(fmt.Sprintf("%q is no name", name), "write a name, or its beginning and a star")
			continue
		}
		if err := check(example); err != nil {
			n.report(err.Error(), "")
			continue
		}
		if webnames.LooksSecret(name) {
			o.r.warn(n.at, n.named(name+" looks like a secret, and what reaches a function is also in Kafka, in dead letters and in recordings"),
				"let the sender sign its requests, or send a token of the ingress")
		}
		names = append(names, name)
	}
	return names
}

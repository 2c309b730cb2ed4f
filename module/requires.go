package module

import (
	"fmt"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// requires reads statefun-kafka.v1/requires. Several documents add up, so that a generated one
// cannot clash with that of the user.
func (r *reader) requires(o *object) {
	const example = "features: [tombstones]"
	known := strings.Split(protocol.Features, ",")
	o.need("features", example)
	for _, n := range o.names("features", example) {
		switch name, ok := n.text(); {
		case !ok: // its problem is noted
		case !slices.Contains(known, name):
			n.report(fmt.Sprintf("this version of statefun-kafka lacks the feature %q", name), "upgrade statefun-kafka, or write "+choice(known))
		case !slices.Contains(r.module.Requires, name):
			r.module.Requires = append(r.module.Requires, name)
		}
	}
	slices.Sort(r.module.Requires)
}

type printedRequires struct {
	Features []printed `json:"features"`
}

func (m *Module) printRequires() Document {
	return Document{Kind: kindRequires, Spec: printedRequires{printEach(m.Requires)}}
}

package docs

import "testing"

func TestTheAvroQuickstartRunsAsWritten(t *testing.T) {
	r := newReader(t)
	r.environment = append(r.environment, r.ports.Replace("STATEFUN_REGISTRY_ADDR=127.0.0.1:8081"))
	for _, name := range []string{"module.yaml", "order.avsc", "total.avsc"} {
		r.copy("examples/orders-avro/"+name, "examples/orders-avro/"+name)
	}
	p := find(t, "docs/schema-registry.md")
	r.follow(p, section(t, p, "## Quickstart"))
}

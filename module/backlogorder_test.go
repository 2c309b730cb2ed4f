package module_test

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestAnIngressGivesTheBacklogOrderUnlessTheApplicationHasOne(t *testing.T) {
	const rest = `}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: t/*, urlPathTemplate: http://localhost:1/}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: t/in, address: localhost:1, consumerGroupId: app, backlogOrder: time, topics: [{topic: in, valueType: t/v, targets: [t/f]}]}
`
	for application, want := range map[string]string{
		"id: app":                    module.BacklogOrderTime,
		"backlogOrder: arrival":      module.BacklogOrderArrival,
		"timersWait: 0s":             "does not go with timersWait: 0s",
		"timersWaitFor: application": "does not go with timersWaitFor",
	} {
		file := t.TempDir() + "/module.yaml"
		if err := os.WriteFile(file, []byte("kind: statefun-kafka.v1/application\nspec: {"+application+rest), 0o600); err != nil {
			t.Fatal(err)
		}
		switch m, err := module.Load([]string{file}, module.Options{}); {
		case err == nil && m.Application.BacklogOrder != want:
			t.Errorf("%s: the order is %q, want %q", application, m.Application.BacklogOrder, want)
		case err != nil && !(strings.HasPrefix(want, "does not") && strings.Contains(err.Error(), want)):
			t.Errorf("%s: %v, want %q", application, err, want)
		}
	}
}

func TestAStatedArrivalIsKnownButNotPrinted(t *testing.T) {
	const text = `kind: io.statefun.endpoints.v2/http
spec: {functions: t/*, urlPathTemplate: http://localhost:1/}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: t/a, address: localhost:1, consumerGroupId: app, %s topics: [{topic: a, valueType: t/v, targets: [t/f]}]}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: t/b, address: localhost:1, consumerGroupId: app, %s topics: [{topic: b, valueType: t/v, targets: [t/f]}]}
`
	const arrival, byTime = "backlogOrder: arrival,", "backlogOrder: time,"
	for _, c := range []struct{ first, second, want string }{
		{"", "", ""}, {arrival, "", "arrival"}, {"", arrival, "arrival"}, {arrival, byTime, "time"}, {byTime, arrival, "time"},
	} {
		file := t.TempDir() + "/module.yaml"
		if err := os.WriteFile(file, fmt.Appendf(nil, text, c.first, c.second), 0o600); err != nil {
			t.Fatal(err)
		}
		m, err := module.Load([]string{file}, module.Options{})
		if err != nil {
			t.Fatal(err)
		}
		printed, err := json.Marshal(m.Documents())
		if err != nil || m.Application.BacklogOrder != c.want || strings.Contains(string(printed), "arrival") {
			t.Errorf("%+v: the order is %q, and the module prints as %s (%v)", c, m.Application.BacklogOrder, printed, err)
		}
	}
}

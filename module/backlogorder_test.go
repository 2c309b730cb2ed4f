package module_test

import (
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

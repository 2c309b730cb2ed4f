package doctor

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestTheRulesOfASubjectAreJudgedByItsUse(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		server := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			rule := map[string]string{
				"/subjects/secret-value/versions/latest":  `"type":"ENCRYPT"`,
				"/subjects/checked-value/versions/latest": `"type":"CEL","kind":"CONDITION"`,
				"/subjects/masked-value/versions/latest":  `"type":"CEL_FIELD","mode":"WRITE"`,
				"/subjects/out/versions/latest":           `"type":"CEL_FIELD","mode":"WRITE"`,
			}[r.URL.Path]
			if rule == "" {
				fmt.Fprint(w, `["AVRO"]`)
				return
			}
			fmt.Fprintf(w, `{"id":1,"schema":"\"string\"","ruleSet":{"domainRules":[{"name":"r",%s}]}}`, rule)
		}))
		defer server.Close()
		format := module.Format{Value: module.ValueRegistry}
		m := &module.Module{
			Registries: []module.Registry{{ID: "main", URLs: []string{server.URL}}},
			Ingresses:  []module.Ingress{{}},
			Egresses:   []module.Egress{{Registry: "main", Format: format, ValueSubject: "out"}},
		}
		for _, topic := range []string{"secret", "checked", "masked"} {
			m.Ingresses[0].Topics = append(m.Ingresses[0].Topics, module.IngressTopic{Topic: topic, Registry: "main", Format: format})
		}
		said := registrySubjects(&Facts{Registries: registries(t.Context(), Settings{Module: m, Dial: memnet.Dial})})
		for i, want := range []string{"is encrypted", "do not run the rules of schema 1: r", "schema 1, for topic masked", "written in clear"} {
			if got := fmt.Sprint(said[i]); !strings.Contains(got, want) {
				t.Errorf("%s lacks %q", got, want)
			}
		}
	})
}

package records_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestTailShowsRecordsAndDeadLettersInTheContextOfTheirTopic(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		addr := clitest.StartBroker(t, broker.Topic{Name: "orders", Partitions: 1}, broker.Topic{Name: "letters", Partitions: 1})
		url := clitest.ServeHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			schema := orderSchema
			if r.FormValue("subject") != "orders-value" {
				schema = idSchema
			}
			fmt.Fprintf(w, `{"schema":%q}`, schema)
		})).URL
		const record = `{"key":"k","valueBase64":"AAAAAAEK","headers":[%s],"topic":"x","partition":0,"offset":0}`
		clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "orders"}, clitest.WithInput(fmt.Sprintf(record, "")))
		clitest.Run(t, clitest.ExitOK, []string{"send", "-b", addr, "-t", "letters"}, clitest.WithInput(fmt.Sprintf(record, `{"name":"statefun.dead-letter/topic","value":"shop/in:orders"}`)))
		for _, topic := range []string{"orders", "letters"} {
			if out, _ := tailed(t, topic, 1, "-b", addr, "--registry", url); !strings.Contains(out, `k={"cents":5}`) {
				t.Errorf("topic %s: %q", topic, out)
			}
		}
	})
}

package worker

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// checkBehindRelay lets test/g pass a payment on to the order, which has it checked by test/h.
func checkBehindRelay(ctx context.Context, c *callOf, r *reply) error {
	for _, a := range c.arguments {
		switch string(a) {
		case "order":
			r.delay(c.target, "due", 30_000, "")
		case "relay":
			r.send(functionAt("A"), "pay")
		case "pay":
			r.send(protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "h"}, ID: "card"}, "check")
		case "check":
			time.Sleep(800 * time.Millisecond)
			r.send(functionAt("A"), "good")
		}
	}
	return echo(ctx, c, r)
}

func TestADeadlineWaitsForAReplyToAFunctionThatIsListedTwice(t *testing.T) {
	for name, order := range map[string]string{"arrival": "", "time": byTime} {
		virtual.Subtest(t, name, func(t *testing.T) {
			text := strings.Replace(shopModule(order), "topic: other,", "topic: other, reaches: [test/f, test/h, test/f],", 1)
			l := newLab(t, setting{module: text, topics: []string{"pay", "other"}}, checkBehindRelay)
			l.up()
			l.put("in", 0, "A", "order")
			l.expect("A", "1:order")
			l.kill()
			l.put("other", 0, "customer", "relay")
			time.Sleep(time.Minute)
			l.start()
			l.expect("A", "1:order", "2:pay", "3:good", "4:due")
		})
	}
}

package recorder

import (
	"regexp"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

func TestAMaskTakesTheKeysAndEntriesOfAMap(t *testing.T) {
	secret := regexp.MustCompile(`700\d|tea|milk|coffee`)
	for mask, hides := range map[string]bool{"orders": true, "shop/Order": true, "shop/O*": true, "statefun.kafka.map[int]shop/Order": true, "shop/Card": false} {
		r, c := running(1<<20, 1<<30, mask), controltest.MapCall(protocol.Address{Type: cart, ID: "a"}, start)
		r.collect(task.New(task.Config{}), c.Entry())
		e := stored(t, r, 1<<20)[0].Entry()
		if e.Masked != hides || secret.Match(e.Request) == hides || secret.Match(e.Answer) == hides || (len(r.idle.names) == 0) != hides {
			t.Errorf("with the mask %s the call is %q and %q, and the idle masks are %q", mask, e.Request, e.Answer, r.idle.names)
		}
	}
}

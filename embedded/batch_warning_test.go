package embedded

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

func TestByKeyToAFunctionWithBatchesStartsWithAWarning(t *testing.T) {
	raw, keyed := statefun.Bytes("a/raw"), ByKey[[]byte]("a/store")
	for _, in := range []Ingress{Topics("a/keyed", raw, keyed, "x", "y"), Go("a/keyed", raw, keyed)} {
		a := New("shop", Options{Brokers: []string{"kafka:9092"}})
		a.Function(statefun.Function{Type: "a/store", Invoke: func(*statefun.Context, statefun.Message) error { return nil }})
		a.Ingress(Topics("a/rows", raw, ByKey[[]byte](), "rows").InBatches("a/store", 5, time.Second))
		a.Ingress(in)
		m, err := a.draft.module(a)
		if err != nil {
			t.Fatal(err)
		}
		if len(m.Warnings) != 1 || !strings.Contains(fmt.Sprint(m.Warnings), "ingress a/keyed sends to a/store by key") || !m.Ingresses[1].Routed {
			t.Errorf("got the warnings %v and the ingress %+v", m.Warnings, m.Ingresses[1])
		}
	}
}

package embedded

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// routed returns all that a route makes of a record, as text.
func routed(route ingress.Route, r *kgo.Record) (text string) {
	err := route(r, func(target protocol.Address, argument []byte) {
		text += fmt.Sprintf("%q %x\n", target.Type.Name+" "+target.String(), argument)
	})
	return text + fmt.Sprint(err)
}

func compareByKey[T any](t *testing.T, values statefun.Type[T]) {
	t.Helper()
	samples := [][]byte{nil, {}, []byte("12"), []byte("é"), []byte("\xff"), bytes.Repeat([]byte("1"), argumentKept)}
	for _, functions := range [][]statefun.TypeName{{"a/b"}, {"a/b", "c/d/e", "a/b"}, {"a/b", "/f"}, {"a/\xff"}} {
		quick, general := Topics("a/in", values, ByKey[T](functions...), "in").source().route(nil), throughRouter(values.Name(), statefun.RecordDecoder(values, nil), Route[T](ByKey[T](functions...)))
		for i := range len(samples) * len(samples) {
			r := &kgo.Record{Key: samples[i/len(samples)], Value: samples[i%len(samples)]}
			if got, want := routed(quick, r), routed(general, r); got != want {
				t.Errorf("%s to %q, key %.9q, value %.9q: %.200s, want %.200s", values.Name(), functions, r.Key, r.Value, got, want)
			}
		}
	}
}

func TestByKeyDoesTheSameWithoutARouter(t *testing.T) {
	compareByKey(t, statefun.Bytes("a/raw"))
	compareByKey(t, statefun.Bytes("raw"))
	compareByKey(t, statefun.Text("a/text"))
	compareByKey(t, statefun.JSON[int]("a/number"))
	compareByKey(t, statefun.JSON[[]byte]("a/base64"))
}

func TestByKeyAllocatesOnlyTheID(t *testing.T) {
	route := Topics("a/in", statefun.Bytes("a/raw"), ByKey[[]byte]("a/b"), "in").source().route(nil)
	r := &kgo.Record{Key: []byte("key"), Value: []byte("value")}
	const most = 2 // under the race detector, pools forget
	if n := testing.AllocsPerRun(1000, func() { _ = route(r, func(protocol.Address, []byte) {}) }); n > most {
		t.Errorf("a record takes %v allocations", n)
	}
}

func TestAKeyedAroundByKeySeesEachRecord(t *testing.T) {
	byKey := ByKey[string]("a/b")
	s := Topics("a/in", statefun.Text("a/text"), Keyed[string](func(r Record[string], to *Router) error {
		if r.Value == "drop" {
			return nil
		}
		return byKey(r, to)
	}), "in").source()
	if got := routed(s.route(nil), &kgo.Record{Key: []byte("k"), Value: []byte("drop")}); got != "<nil>" || !slices.Equal(s.targets, []statefun.TypeName{"a/b"}) {
		t.Errorf("the route has the targets %q, and has made %s of a record that it drops", s.targets, got)
	}
}

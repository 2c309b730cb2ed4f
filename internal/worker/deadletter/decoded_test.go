package deadletter

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/registry"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// A replay of all letters with a prefix would report success although it has passed over some.
func TestWithoutTheRegistryLettersAreListedButNotSelectedByKey(t *testing.T) {
	virtual.Test(t, testWithoutTheRegistryLettersAreListedButNotSelectedByKey)
}

func testWithoutTheRegistryLettersAreListedButNotSelectedByKey(t *testing.T) {
	down := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer down.Close()
	m := &module.Module{
		Registries: []module.Registry{{ID: "main", URLs: []string{down.URL}}},
		Ingresses: []module.Ingress{{Topics: []module.IngressTopic{
			{Topic: "orders", Registry: "main", Format: module.Format{Key: module.KeyRegistry, Value: module.ValueRegistry}},
		}}},
	}
	clients, err := registry.OpenAll(m, registry.Options{Dial: memnet.Dial})
	if err != nil {
		t.Fatal(err)
	}
	defer clients.Close()
	l := &Letters{Module: m, Registries: clients}
	letter := &Letter{Record: &kgo.Record{Key: schemas.AppendPrefix(nil, 1), Value: schemas.AppendPrefix(nil, 2)}, Origin: &task.Origin{Topic: "orders"}}
	if d := l.decode(t.Context(), letter, true); d == nil || d.KeySchema != "1" || d.ValueSchema != "2" || !strings.Contains(d.Unavailable, "registry main") {
		t.Errorf("decoded as %+v", d)
	}
	if is, err := l.hasPrefix(t.Context(), letter, ""); !is || err != nil {
		t.Errorf("without a prefix: %v, %v", is, err)
	}
	if _, err := l.hasPrefix(t.Context(), letter, "7"); !errors.Is(err, schemas.ErrPending) {
		t.Errorf("with a prefix: %v", err)
	}
}

package embedded

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/view"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

func TestAViewRefusesAMapByName(t *testing.T) {
	head := state.Value{Type: mapstate.Type("text", "shop/Order"), Bytes: []byte("0123456789abcdef")}
	v := View{values: view.State{Values: map[string]state.Value{"orders": head}}}
	if _, _, err := Read(v, statefun.Value[string]("orders")); err == nil || !strings.Contains(err.Error(), "is a map") {
		t.Error(err)
	}
}

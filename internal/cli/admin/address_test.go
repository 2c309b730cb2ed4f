package admin

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

func TestAPausedAddressShowsHowToResumeItsFunction(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	s := &session{Program: &cli.Program{Out: &out}}
	at := protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: "ada"}
	s.adviseAddress(at, &control.Address{Function: "shop/cart", ID: "ada", Status: control.StatusPaused})
	for _, want := range []string{"resume shop/cart/ada", "resume --function shop/cart"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q lacks %q", out.String(), want)
		}
	}
}

package control

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

func TestTheNumberOfRetriedAddressesIsRead(t *testing.T) {
	for said, want := range map[string]int{
		SayRetried(12, protocol.TypeName{Namespace: "my shop", Name: "cart"}): 12,
		"called 3 failing addresses of shop/cart again":                       3, // by workers of 0.9.0
		"paused shop/cart, its messages are kept":                             0,
	} {
		if got := Retried(said); got != want {
			t.Errorf("%q tells of %d addresses, want %d", said, got, want)
		}
	}
}

package module

import (
	"strconv"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

func TestAShareNeedsItsSign(t *testing.T) {
	for text, want := range map[string]Share{"5%": 5, " 0.5 % ": 0.5, "100%": 100, "0%": 0} {
		if got, err := ParseShare(text); got != want || err != nil {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"0.5", "5", "101%", "-1%", "NaN%", "%", "0,5%"} {
		if got, err := ParseShare(text); err == nil {
			t.Errorf("%q is read as %v", text, got)
		}
	}
}

func TestAShareHasItsPartOfEachPartition(t *testing.T) {
	var in [8]int
	for i := range 80_000 {
		id := "customer-" + strconv.Itoa(i)
		if Share(0).Has(id) || !AllIDs.Has(id) || Share(5).Has(id) && !Share(10).Has(id) {
			t.Fatalf("%s is in a share and not in a larger one", id)
		}
		if Share(10).Has(id) {
			in[protocol.KeyHash(id)%8]++
		}
	}
	for partition, n := range in {
		if n < 900 || n > 1100 {
			t.Errorf("partition %d has %d of some 10,000 ids in a share of 10%%", partition, n)
		}
	}
}

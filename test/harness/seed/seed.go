// Package seed makes tests draw the same random numbers in every run. A package whose tests use rapid imports it for that effect alone.
//
// The flag -rapid.seed or the variable RAPID_SEED chooses another seed, and 0 a new one for each test.
package seed

import (
	"flag"
	"math/rand/v2"
	"os"
	"testing"

	_ "pgregory.net/rapid" // declares the flag
)

var chosen = flag.Lookup("rapid.seed").Value.(flag.Getter)

func init() {
	if os.Getenv("RAPID_SEED") == "" {
		_ = chosen.Set("1") // fails only for what is no number
	}
}

// Random gives random numbers to a test that does not use rapid.
func Random(t testing.TB) *rand.Rand {
	t.Helper()
	seed := chosen.Get().(uint64)
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("random numbers of -rapid.seed=%d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

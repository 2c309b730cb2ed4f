package docs

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// run is what the tests of one run share.
var run struct {
	ctx    context.Context
	folder string
}

// atOnce is how many tests run side by side. Each reader has its own folder, ports and notes of dev,
// and what tests share is made once and never changed.
const atOnce = 4

func TestMain(m *testing.M) {
	process.AtOnce(atOnce)
	folder, err := os.MkdirTemp("", "statefun-docs-")
	if err != nil {
		fmt.Fprintln(os.Stderr, "make a folder for the run:", err)
		os.Exit(1)
	}
	run.ctx, run.folder = context.Background(), folder
	code := m.Run()
	_ = os.RemoveAll(folder)
	os.Exit(code)
}

// onceEach is sync.OnceValues for each key. A caller waits for another one that has the same key.
func onceEach[V any](compute func(key string) (V, error)) func(key string) (V, error) {
	var known sync.Map
	return func(key string) (V, error) {
		once, _ := known.LoadOrStore(key, sync.OnceValues(func() (V, error) { return compute(key) }))
		return once.(func() (V, error))()
	}
}

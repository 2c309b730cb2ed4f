package worker

import (
	"flag"
	"os"
	"testing"
)

// Three at once, on any machine: more of them find the processors busy, and miss the times that they wait for. Tests that keep all
// processors busy by themselves are not parallel: each request of a test beside them would queue behind their goroutines. Nor are those
// that compress megabytes, which takes a processor for seconds under the race detector.
const sideBySide = "3"

func TestMain(m *testing.M) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		if err := flag.Set("test.parallel", sideBySide); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}

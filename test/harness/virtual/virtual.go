// Package virtual runs tests with brokers, clients and HTTP servers on the virtual clock of testing/synctest.
//
// That clock moves only while all goroutines of the test wait. So no time-out comes because the machine is busy, a pause costs nothing, and
// a duration can be compared exactly. A goroutine that waits for a socket or a process stops the clock, so the test has to make its brokers,
// clients and servers with this package, and to give the code under test memnet.Dial and memnet.Listen.
//
// The virtual clock needs go test -tags synctests. Without the tag, or with the flag -clock.real, the same tests run on the machine's clock,
// where work takes time and a busy machine may fail them.
package virtual

import (
	"flag"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var realClock = flag.Bool("clock.real", !tagged, "run the tests of the virtual clock on the machine's clock, where work takes time")

// Test runs a test in parallel with others, on a clock of its own.
func Test(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	Serial(t, test)
}

// Subtest is Test for a subtest. A test on the virtual clock cannot have subtests, so each of them gets its own clock.
func Subtest(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { Test(t, test) })
}

// Serial is Test for a test that cannot run in parallel, because it changes or looks at the whole process.
func Serial(t *testing.T, test func(*testing.T)) {
	if *realClock {
		test(t)
		return
	}
	// synctest panics for a goroutine that outlives its test. Only that test should fail.
	defer func() {
		if p := recover(); p != nil {
			t.Errorf("%v\n%s", p, blockedGoroutines())
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		// The clock stops when the test ends, and some goroutines of the Kafka client end only after a pause.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// blockedGoroutines gives the stacks of all goroutines that wait on a virtual clock.
func blockedGoroutines() string {
	all := make([]byte, 16<<20)
	var found []string
	for stack := range strings.SplitSeq(string(all[:runtime.Stack(all, true)]), "\n\n") {
		if strings.Contains(stack, "(durable)") {
			found = append(found, stack)
		}
	}
	return strings.Join(found, "\n\n")
}

// Enabled says whether the tests of this package run on the virtual clock.
func Enabled() bool { return !*realClock }

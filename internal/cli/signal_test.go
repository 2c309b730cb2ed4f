//go:build unix

package cli

import (
	"context"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestASignalStops(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		ctx, release := StopOnSignal(context.Background(), func(code int) { t.Errorf("%v ended the process with %d", signal, code) })
		if err := syscall.Kill(os.Getpid(), signal); err != nil {
			t.Fatal(err)
		}
		wait.Receive(t, "the stop by "+signal.String(), ctx.Done())
		release()
	}
}

func TestFirstSignalStopsAndTheSecondEndsTheProcess(t *testing.T) {
	for signal, want := range map[syscall.Signal]int{syscall.SIGINT: 130, syscall.SIGTERM: 143} {
		synctest.Test(t, func(t *testing.T) {
			signals, code := make(chan os.Signal), 0
			ctx, release := stopOn(t.Context(), signals, func(c int) { code = c })
			defer release()
			signals <- signal
			time.Sleep(duplicateSignalWindow / 2)
			signals <- signal // by timeout, which signals twice
			time.Sleep(duplicateSignalWindow)
			synctest.Wait()
			if ctx.Err() == nil || code != 0 {
				t.Fatalf("after the first %v the context has %v, and the exit code is %d", signal, ctx.Err(), code)
			}
			signals <- signal
			synctest.Wait()
			if code != want {
				t.Fatalf("the second %v ended with %d, want %d", signal, code, want)
			}
		})
	}
}

func TestTheSecondSignalRunsItsFunctionBeforeTheExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signals, order := make(chan os.Signal), ""
		ctx, release := stopOn(t.Context(), signals, func(int) { order += "exit" })
		defer release()
		defer OnSecondSignal(ctx, func() { order += "hurry, " })()
		signals <- syscall.SIGTERM
		time.Sleep(2 * duplicateSignalWindow)
		signals <- syscall.SIGTERM
		synctest.Wait()
		if order != "hurry, exit" {
			t.Errorf("the order is %q", order)
		}
	})
}

package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// duplicateSignalWindow is how long after the first signal another signal counts as a duplicate. The program timeout signals the process and then
// its group.
const duplicateSignalWindow = 100 * time.Millisecond

// StopOnSignal returns a context that the first SIGINT or SIGTERM cancels, for a clean stop. A second signal calls exit at once: its sender does not
// want to wait, and nothing is lost either way.
func StopOnSignal(parent context.Context, exit func(int)) (ctx context.Context, release func()) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	ctx, end := stopOn(parent, signals, exit)
	return ctx, func() {
		signal.Stop(signals)
		end()
	}
}

// stopOn is StopOnSignal for the signals of a channel.
func stopOn(parent context.Context, signals <-chan os.Signal, exit func(int)) (ctx context.Context, release func()) {
	ctx, cancel := context.WithCancel(parent)
	done := make(chan struct{})
	go func() {
		select {
		case <-signals:
			cancel()
		case <-done:
			return
		}
		first := time.Now()
		for {
			select {
			case s := <-signals:
				if time.Since(first) > duplicateSignalWindow {
					exit(128 + int(s.(syscall.Signal)))
					return
				}
			case <-done:
				return
			}
		}
	}()
	return ctx, func() {
		close(done)
		cancel()
	}
}

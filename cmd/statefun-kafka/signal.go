package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// signalMoment is how long after the first signal another one is taken for the same.
const signalMoment = 100 * time.Millisecond

// stopOnSignal returns a context that the first SIGINT or SIGTERM ends, which is a clean stop. The second one ends the process
// on the spot: whoever sends it does not want to wait, and nothing is lost either way. Two within a moment are one: the program
// timeout signals the process and then its group.
func stopOnSignal(parent context.Context, exit func(int)) (ctx context.Context, release func()) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	ctx, end := stopOn(parent, signals, exit)
	return ctx, func() {
		signal.Stop(signals)
		end()
	}
}

// stopOn is stopOnSignal with the signals of a channel.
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
				if time.Since(first) > signalMoment {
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

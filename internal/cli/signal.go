package cli

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// duplicateSignalWindow is how long after the first signal another signal counts as a duplicate. The program timeout signals the process and then
// its group.
const duplicateSignalWindow = 100 * time.Millisecond

// StopOnSignal returns a context that the first SIGINT or SIGTERM cancels, for a clean stop. A second signal calls exit: its sender does not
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

// OnSecondSignal lets f, which must be brief, run before a second signal ends the process. Once f has begun, remove waits for the end of the process,
// so that the exit code is always that of the signal. Nothing happens unless ctx comes from StopOnSignal.
func OnSecondSignal(ctx context.Context, f func()) (remove func()) {
	second, is := ctx.Value(secondSignalKey{}).(*secondSignal)
	if !is {
		return func() {}
	}
	second.set(f)
	return func() { second.set(nil) }
}

type secondSignalKey struct{}

// secondSignal holds the function of OnSecondSignal.
type secondSignal struct {
	mu         sync.Mutex
	beforeExit func()
}

func (s *secondSignal) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beforeExit = f
}

func (s *secondSignal) handle(exit func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.beforeExit != nil {
		s.beforeExit()
	}
	exit()
}

// stopOn is StopOnSignal for the signals of a channel.
func stopOn(parent context.Context, signals <-chan os.Signal, exit func(int)) (ctx context.Context, release func()) {
	second := &secondSignal{}
	ctx, cancel := context.WithCancel(context.WithValue(parent, secondSignalKey{}, second))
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
					second.handle(func() { exit(128 + int(s.(syscall.Signal))) })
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

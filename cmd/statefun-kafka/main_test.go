package main

import (
	"io"
	"log"
	"os"
	"os/signal"
	"testing"
)

func TestMain(m *testing.M) {
	// The first Notify of a process starts goroutines that never end, which must not happen on a virtual clock.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
	log.SetOutput(io.Discard) // the SDK logs every registration
	os.Exit(m.Run())
}

//go:build unix

package state

import (
	"syscall"
	"testing"
	"time"
)

func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkGetNewAfterARestart reads new ids before a restart, then without filters, and then with refilled filters.
func BenchmarkGetNewAfterARestart(b *testing.B) {
	o, s := benchStore(b, benchRows)
	readNew := func(b *testing.B) {
		var key []byte
		began := processorTime(b)
		for i := 0; b.Loop(); i++ {
			key = benchKey(key, benchRows+i)
			if _, found, err := s.GetTo(nil, int32(i%16), key); err != nil || found {
				b.Fatal(found, err)
			}
		}
		b.ReportMetric(float64(processorTime(b)-began)/float64(b.N), "cpu-ns/op")
	}
	b.Run("before", readNew)
	if err := s.Close(); err != nil {
		b.Fatal(err)
	}
	s = mustOpen(b, o)
	var refills []*refill
	for p := range s.Positions() {
		refills = append(refills, claimRefill(s, p)) // Reads do not start a refill that is claimed.
	}
	b.Run("unfiltered", readNew)
	began := processorTime(b)
	for _, r := range refills {
		if err := r.run(); err != nil {
			b.Fatal(err)
		}
	}
	refilling := processorTime(b) - began
	b.Run("refilled", func(b *testing.B) {
		readNew(b)
		b.ReportMetric(float64(refilling)/float64(benchRows), "refill-cpu-ns/row")
		b.ReportMetric(float64(s.filters.bytes.Load())/float64(benchRows), "filter-B/row")
	})
}

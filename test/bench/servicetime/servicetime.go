// Package servicetime says how long a benchmark function spends on each input. The function and the benchmark share the profile, so the
// benchmark can compute the shortest time that all inputs could take.
package servicetime

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"
)

// Profile gives the service time of an input by the input's sequence number. The Python function reads its JSON too.
type Profile struct {
	// Wait is how long an input waits, as for a remote service, in milliseconds.
	Wait float64 `json:"wait"`
	// Every SlowEvery-th input waits Slow instead.
	Slow      float64 `json:"slow"`
	SlowEvery uint64  `json:"slowEvery"`
	// From input number ThenFrom on, if it is not 0, an input waits Then instead.
	Then     float64 `json:"then"`
	ThenFrom uint64  `json:"thenFrom"`
	// Hash is how many KiB are hashed for an input, to use processor time.
	Hash int `json:"hash"`
}

// Parse reads a profile in the format of String.
func Parse(text string) (p Profile, err error) {
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		return p, fmt.Errorf("read the work %q: %w", text, err)
	}
	return p, nil
}

// String returns the profile as JSON, for the function's flag --work.
func (p Profile) String() string {
	b, err := json.Marshal(p)
	if err != nil {
		panic(err) // a profile has only numbers
	}
	return string(b)
}

// WaitOf returns how long the input with this sequence number waits.
func (p Profile) WaitOf(seq uint64) time.Duration {
	wait := p.Wait
	switch {
	case p.ThenFrom > 0 && seq >= p.ThenFrom:
		wait = p.Then
	case p.SlowEvery > 0 && seq%p.SlowEvery == 0:
		wait = p.Slow
	}
	return time.Duration(wait * float64(time.Millisecond))
}

var block [1 << 10]byte

// Spend hashes and waits as the profile says for the input with this sequence number.
func (p Profile) Spend(seq uint64) {
	if p.Hash > 0 {
		h := sha256.New()
		for range p.Hash {
			h.Write(block[:])
		}
		h.Sum(nil)
	}
	if wait := p.WaitOf(seq); wait > 0 {
		time.Sleep(wait)
	}
}

package clitest

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// Output is what a command writes, readable while it runs.
type Output struct {
	mu      sync.Mutex
	text    bytes.Buffer
	written chan struct{} // has a value after a write
}

// NewOutput returns an empty Output.
func NewOutput() *Output { return &Output{written: make(chan struct{}, 1)} }

// Write implements io.Writer.
func (o *Output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	select {
	case o.written <- struct{}{}:
	default:
	}
	return o.text.Write(b)
}

// String returns all that was written so far.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Await waits for a match and returns its first group, or the match.
func (o *Output) Await(t *testing.T, pattern string) string {
	t.Helper()
	re := regexp.MustCompile(pattern)
	var m []string
	if !wait.OnChange(func() (bool, <-chan struct{}) {
		m = re.FindStringSubmatch(o.String())
		return m != nil, o.written
	}) {
		t.Fatalf("%q did not appear in:\n%s", pattern, o.String())
	}
	return m[len(m)-1]
}

// Has fails the test for each text that is not in s.
func Has(t *testing.T, s string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(s, want) {
			t.Errorf("lacks %q:\n%s", want, s)
		}
	}
}

// HasInOrder ends the test unless the text has all parts, in their order.
func HasInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	rest := text
	for _, part := range parts {
		_, after, found := strings.Cut(rest, part)
		if !found {
			t.Fatalf("%q is missing, or not in its place:\n%s", part, text)
		}
		rest = after
	}
}

// Document reads an output that has to be one JSON document and nothing else.
func Document(t *testing.T, out string) map[string]any {
	t.Helper()
	var found map[string]any
	if err := json.Unmarshal([]byte(out), &found); err != nil {
		t.Fatalf("the output is not one JSON document: %v\n%s", err, out)
	}
	return found
}

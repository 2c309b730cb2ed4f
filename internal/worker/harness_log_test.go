package worker

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
)

// logBuffer keeps what the worker said, for a failed run.
type logBuffer struct {
	mu    sync.Mutex
	lines []string
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, string(p))
	if os.Getenv("WORKER_TEST_LOG") != "" {
		return os.Stderr.Write(p)
	}
	return len(p), nil
}

// has reports whether one line has all the words.
func (b *logBuffer) has(words ...string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.lines, func(line string) bool {
		return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) })
	})
}

// count is how many lines have the text.
func (b *logBuffer) count(text string) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, line := range b.lines {
		if strings.Contains(line, text) {
			n++
		}
	}
	return n
}

func (b *logBuffer) tail(n int) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Join(b.lines[max(0, len(b.lines)-n):], "")
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

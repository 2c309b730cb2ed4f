package process

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// scan visits the whole lines of a log from an offset until visit says that it has seen enough, and returns the offset
// behind the last one.
func scan(log string, from int64, visit func(line string) (enough bool)) (next int64) {
	file, err := os.Open(log)
	if err != nil {
		return from
	}
	defer file.Close()
	if _, err := file.Seek(from, io.SeekStart); err != nil {
		return from
	}
	in := bufio.NewReader(file)
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return from // what has no end yet is read again
		}
		from += int64(len(line))
		if visit(strings.TrimSuffix(line, "\n")) {
			return from
		}
	}
}

// HoldsAll says whether a line holds all the parts.
func HoldsAll(line string, parts []string) bool {
	for _, part := range parts {
		if !strings.Contains(line, part) {
			return false
		}
	}
	return true
}

// Find is the first log line that holds all the parts, or empty.
func (p *Process) Find(parts ...string) string {
	found := ""
	scan(p.Log, 0, func(line string) bool {
		if HoldsAll(line, parts) {
			found = line
		}
		return found != ""
	})
	return found
}

// Count says how many log lines hold all the parts.
func (p *Process) Count(parts ...string) (n int) {
	scan(p.Log, 0, func(line string) bool {
		if HoldsAll(line, parts) {
			n++
		}
		return false
	})
	return n
}

// Await waits for a log line that holds all the parts; it is empty when the process ends or a minute passes before.
func (p *Process) Await(ctx context.Context, parts ...string) string {
	found := ""
	p.await(ctx, func(line string) bool {
		if HoldsAll(line, parts) {
			found = line
		}
		return found != ""
	})
	return found
}

// AwaitMatch waits for a log line that matches, and gives the match and its groups; nil when the process ends or a minute
// passes before.
func (p *Process) AwaitMatch(ctx context.Context, pattern *regexp.Regexp) (match []string) {
	p.await(ctx, func(line string) bool {
		match = pattern.FindStringSubmatch(line)
		return match != nil
	})
	return match
}

// await shows the log's lines to found until that is true.
func (p *Process) await(ctx context.Context, found func(line string) bool) {
	next, done := int64(0), false
	wait.Eventually(ctx, func() bool {
		ended := p.Ended() // asked before looking: the line may be the last one
		next = scan(p.Log, next, func(line string) bool {
			done = found(line)
			return done
		})
		return done || ended
	})
}

// AwaitAttribute waits for a line with a text attribute of that name, such as the address where something listens, and gives its value.
func (p *Process) AwaitAttribute(ctx context.Context, name string) (string, error) {
	value := ""
	p.await(ctx, func(line string) bool {
		if strings.Contains(line, `"`+name+`":"`) {
			value = Attribute(line, name)
		}
		return value != ""
	})
	if value == "" {
		return "", fmt.Errorf("%s did not log %q within %v (ended: %v):\n%s", p.Name, name, wait.Patience, p.Ended(), p.Tail(shownLines))
	}
	return value, nil
}

// Tail is the end of the log, for messages.
func (p *Process) Tail(lines int) string { return Tail(p.Log, lines) }

// Tail is the end of a log file, for messages.
func Tail(log string, lines int) string {
	const most = 32 << 10
	file, err := os.Open(log)
	if err != nil {
		return err.Error()
	}
	defer file.Close()
	end, err := file.Seek(0, io.SeekEnd)
	_, err2 := file.Seek(max(0, end-most), io.SeekStart)
	text, err3 := io.ReadAll(file)
	if err := errors.Join(err, err2, err3); err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// Attribute is a text attribute of a JSON log line; empty when it has none of that name.
func Attribute(line, name string) string {
	fields := map[string]any{}
	if json.Unmarshal([]byte(line), &fields) != nil {
		return ""
	}
	text, _ := fields[name].(string)
	return text
}

package topics

import (
	"math"
	"slices"
	"strconv"
	"sync"
	"time"
)

// This file judges settings that have changed since the plan was made.

// CleanupSettings returns the names of the settings under which Kafka removes records.
func CleanupSettings() []string {
	return []string{cleanupPolicy, retentionMs, retentionBytes, deleteRetentionMs}
}

// Watched returns the topics that must lose no record. The changelog comes first.
func (p *Plan) Watched() []string {
	return append([]string{p.ChangelogName(), p.MailboxName()}, p.ownTopics()...)
}

// Changed returns what is wrong with the present CleanupSettings of the Watched topics. A limit on
// retention that was conceded at the start is no problem now either.
func (p *Plan) Changed(settings map[string]map[string]string) (problems Errors) {
	for _, t := range p.Topics {
		want := Topic{Name: t.Name, Role: t.Role, Configs: map[string]string{cleanupPolicy: "delete"}}
		if t.Role == RoleChangelog {
			want.Configs[cleanupPolicy] = "compact"
		}
		if t.Role == RoleChangelog && settings[t.Name][cleanupPolicy] == "compact" {
			continue // retention does not apply to a topic that is only compacted
		}
		for _, problem := range p.checkCleanup(want, found{configs: settings[t.Name]}) {
			if !problem.bearable() || t.Configs[problem.Setting] == "-1" {
				problems = append(problems, problem)
			}
		}
	}
	return problems
}

// unwatchedAfter is how long the settings may be unreadable before any value is taken to be possible.
const unwatchedAfter = time.Minute

// TombstoneHistory remembers the values of a changelog's delete.retention.ms. The zero value knows of
// none. Any goroutine may use it.
type TombstoneHistory struct {
	mu      sync.Mutex
	latest  time.Duration
	notedAt time.Time
	lower   []pastRetention // earlier values that were raised, the oldest and lowest first
}

type pastRetention struct {
	value time.Duration
	until time.Time
}

// Note takes in the settings that the changelog has now. Kafka's default stands in for a value that the
// broker does not tell, and for Redpanda's -1, which keeps tombstones for ever.
func (h *TombstoneHistory) Note(settings map[string]string) {
	value := tombstoneRetention
	if ms, err := strconv.ParseInt(settings[deleteRetentionMs], 10, 64); err == nil && ms >= 0 {
		value = time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if value > h.latest {
		h.heldUntilNow(h.latest)
	}
	h.latest, h.notedAt = value, time.Now()
}

// Missed notes that the settings could not be read.
func (h *TombstoneHistory) Missed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.notedAt) > unwatchedAfter {
		h.heldUntilNow(0)
	}
}

func (h *TombstoneHistory) heldUntilNow(value time.Duration) {
	h.lower = slices.DeleteFunc(h.lower, func(past pastRetention) bool { return past.value >= value })
	h.lower = append(h.lower, pastRetention{value, time.Now().Truncate(time.Millisecond)}) // as exact as stored times
}

// Latest returns the value that was noted last.
func (h *TombstoneHistory) Latest() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.latest
}

// LowestSince returns the lowest value since a time, which is 0 for a time before the first Note.
func (h *TombstoneHistory) LowestSince(since time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, past := range h.lower {
		if past.until.After(since) {
			return min(past.value, h.latest)
		}
	}
	return h.latest
}

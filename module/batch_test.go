package module

import (
	"strings"
	"testing"
)

func withBatchTopics(keys ...string) string {
	var topics []string
	for i, k := range keys {
		topics = append(topics, "{topic: "+strings.Repeat("t", i+1)+", valueType: a/v, "+k+"}")
	}
	return `kind: io.statefun.endpoints.v2/http
spec: {functions: a/*, urlPathTemplate: "http://functions/", wiring: w1}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: a/in, address: "kafka:1", consumerGroupId: shop, forwardHeaders: true, topics: [` + strings.Join(topics, ", ") + "]}"
}

func TestWrongBatchesAreRefused(t *testing.T) {
	const right = "targets: [a/f], batches: [{function: a/f}]"
	for want, topics := range map[string][]string{
		"is no target":            {"targets: [a/g], batches: [{function: a/f}]"},
		"each record twice":       {"targets: [a/f, a/f], batches: [{function: a/f}]"},
		"is listed twice":         {"targets: [a/f], batches: [{function: a/f}, {function: a/f}]"},
		"20000":                   {"targets: [a/f], batches: [{function: a/f, size: 20001}]"},
		"0s to 30s":               {"targets: [a/f], batches: [{function: a/f, wait: 31s}]"},
		"sise":                    {"targets: [a/f], batches: [{function: a/f, sise: 1}]"},
		"keys and offsets":        {right + ", forwardHeaders: false"},
		"only from another topic": {right, "targets: [a/f]"},
		"another size or wait":    {right, "targets: [a/f], batches: [{function: a/f, size: 2}]"},
	} {
		if _, err := loadText(t, withBatchTopics(topics...), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", topics, err, want)
		}
	}
}

func TestBatchesAreComparedWithTheCode(t *testing.T) {
	m, err := loadText(t, withBatchTopics("targets: [a/f], batches: [{function: a/f, wait: 1s}]"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	for code, want := range map[string]int{
		`[{"function": "a/f", "size": 1000, "wait": "1000ms"}]`: 0,
		`[{"function": "a/f", "size": 1000, "wait": "0ms"}]`:    1,
		`[{"function": "a/f", "size": 999, "wait": "1000ms"}]`:  1,
		`null`: 1,
	} {
		found, err := m.Differences(&m.Endpoints[0], []byte(`{"wiring": "w1", "parts": {"topic t": {"batches": `+code+`}}}`))
		if len(found) != want || err != nil {
			t.Errorf("%s: got %q, %v", code, found, err)
		}
	}
}

package mapguess

import (
	"testing"
	"time"
)

func TestThePaceFollowsWhatAFunctionHasShown(t *testing.T) {
	var p Pace
	for _, step := range []struct {
		name                         string
		second, messages, took, want int
	}{
		{"a single message is always allowed", 0, 1, 60, 1},
		{"a quick batch allows four times as many", 10, 10, 0, 40},
		{"but no more than fit into the time", 20, 40, 5, 80},
		{"a small quick batch says nothing", 30, 1, 1, 80},
		{"a slow batch lowers the limit", 40, 80, 40, 20},
		{"which then stays for a while", 49, 20, 0, 20},
		{"and grows again", 50, 20, 0, 80},
		{"a slow batch never raises it", 60, 1000, 20, 80},
	} {
		p.Note(step.messages, time.Duration(step.took)*time.Second, 10*time.Second, time.Unix(int64(step.second), 0))
		if got := p.Messages(); got != step.want {
			t.Errorf("%s: the pace is %d messages, want %d", step.name, got, step.want)
		}
	}
}

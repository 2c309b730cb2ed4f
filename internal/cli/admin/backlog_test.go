package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
)

func TestABacklogThatCannotBeSeenIsNotCalledEmpty(t *testing.T) {
	t.Parallel()
	away := []adminapi.Missing{{}}
	for want, backlog := range map[string]*adminapi.Backlog{
		"no message waits": {},
		"it is unknown whether messages wait: a part of the application does not answer": {Missing: away},
		"1 message waits; more may wait in the part that does not answer":                {Total: 1, Missing: away},
	} {
		if got := backlogText(backlog); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestABacklogHasTheAgeOfTheOldestDueTimer(t *testing.T) {
	t.Parallel()
	if got := backlogText(&adminapi.Backlog{OldestDueTimer: new(time.Now().Add(-3 * time.Hour))}); !strings.Contains(got, "timer has been due for 3") {
		t.Error(got)
	}
}

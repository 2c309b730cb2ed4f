package stored

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// A story is about one kind of stored data. A release plays its first half, and today's code the
// second. Stories share the application, so each has its own ids.
type story struct {
	since, until release // until is 0 if today's version stores this too
	rows         rows
	laterPath    string   // of a request that only the second half makes
	lostIn       []string // the ways of TestArchives that leave its topic behind, as the manual says
	store, goOn  func(*application)
}

// rows are what the first half of a story leaves in the changelog, each with a text that it has.
type rows map[task.RowKind]string

func storiesOf(r release) []story {
	// Held-back records come last, because their topics refuse all other records too.
	all := slices.Concat(stateStories, timeStories, operatorStories, httpStories, workflowStories, heldBackStories)
	return slices.DeleteFunc(all, func(s story) bool { return r < s.since || s.until != 0 && r > s.until })
}

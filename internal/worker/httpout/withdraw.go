package httpout

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A run that fails or is cancelled may leave thousands of steps waiting for their turn. Their requests are withdrawn when the end of the run is committed.
// Only the memory knows of that until the next transactions have removed the rows, so after a crash in between the requests are still made.

// MarkOf returns the mark of the requests whose HeaderRun names a run.
func MarkOf(at protocol.Address, run string, epoch int) string {
	return markOf(at, fmt.Sprintf("%s.%d", run, epoch))
}

func markOf(at protocol.Address, header string) string { return header + " " + at.String() }

// Withdraw ends the requests that have one of the marks. An attempt under way goes on, and is the last one.
func (f *partitionFeed) Withdraw(marks []string) {
	f.mu.Lock()
	f.withdrawn = append(f.withdrawn, marks...)
	f.mu.Unlock()
	f.Wake()
}

func (f *partitionFeed) takeWithdrawn() (marks []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	marks, f.withdrawn = f.withdrawn, nil
	return marks
}

func (s *Service) withdraw(feed *partitionFeed, marks []string) {
	if len(marks) == 0 || len(feed.marks) == 0 {
		return
	}
	withdrawn := map[id]bool{}
	for _, mark := range marks {
		withdrawn[idOf(mark)] = true
	}
	for q := feed.first; q != nil; q = q.newer {
		if !withdrawn[feed.marks[q]] {
			continue
		}
		if q.run == nil {
			s.start(q, false)
		}
		q.run.withdrawn = true
		if q.run.outcome == nil && !q.run.calling {
			s.finish(q.run, outcome{fault: faultEnded, why: "its run has ended"})
		}
	}
}

package takeover

import (
	"context"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/worker/sources"
)

// Topics knows which ingress topics were deleted, or created again, since the worker started. Partitions run without such a topic, and keep their positions in
// it. All names are those of sources.
type Topics interface {
	// Check asks one cluster for topics. If it finds that one has gone, all take-overs and growths are cancelled before it returns.
	Check(ctx context.Context, all *sources.Sources, names []string) error
	// Gone returns why a topic must not be read, or nil.
	Gone(name string) error
}

// checkTopics must come before positions are verified: a new topic of the same name would look like a log that was cut off.
func (f *startFinder) checkTopics(names []string) error {
	if f.Topics == nil {
		return nil
	}
	return f.Topics.Check(f.ctx, f.Sources, names)
}

func (e *Env) gone(name string) error {
	if e.Topics == nil {
		return nil
	}
	return e.Topics.Gone(name)
}

func (e *Env) presentTopics(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return e.gone(name) != nil })
}

func (e *Env) presentSources(all []sources.Source) []sources.Source {
	return slices.DeleteFunc(slices.Clone(all), func(s sources.Source) bool { return e.gone(s.Topic) != nil })
}

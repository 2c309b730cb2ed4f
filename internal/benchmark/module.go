package benchmark

import (
	"crypto/rand"
	"encoding/hex"
	"math"
	"regexp"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// between stands between the id of an application and the random end of the ids that its benchmarks have. The id comes first, so
// that rights for topics which begin with it are enough.
const between = "-bench-"

func newName(application string) string {
	end := make([]byte, 3)
	_, _ = rand.Read(end) // never fails
	return application + between + hex.EncodeToString(end)
}

// named is the name of a benchmark's topic: that of another application can begin in the same way.
var named = regexp.MustCompile(`^(.+` + between + `[0-9a-f]{6})-(input|output|mailbox|changelog|dead-letter|admin-audit|runs)$`)

// idOf is the id of the benchmark that a topic belongs to; empty: of none.
func idOf(topic string) string {
	if found := named.FindStringSubmatch(topic); found != nil {
		return found[1]
	}
	return ""
}

func inputOf(id string) string  { return id + "-input" }
func outputOf(id string) string { return id + "-output" }

// own is the module as an application with another id that reads one topic, and writes all records for egresses to one.
func own(m *module.Module, id, topic string) *module.Module {
	result := *m
	result.Application.ID = id
	result.Application.DeadLetter.Topic = id + "-dead-letter"
	result.Application.StandbyReplicas, result.Application.Recording = 0, nil
	result.Candidates = nil
	result.Ingresses = nil
	for _, in := range m.Ingresses {
		i := slices.IndexFunc(in.Topics, func(t module.IngressTopic) bool { return t.Topic == topic })
		if i < 0 {
			continue
		}
		t := in.Topics[i]
		t.Topic, t.Shared = inputOf(id), len(result.Ingresses) > 0
		in.Topics, in.OtherCluster, in.ConsumerGroupID = []module.IngressTopic{t}, nil, id
		in.Startup = module.Startup{Kind: module.StartEarliest}
		result.Ingresses = append(result.Ingresses, in)
	}
	result.Egresses = slices.Clone(m.Egresses)
	for i := range result.Egresses {
		result.Egresses[i].IntoTopic, result.Egresses[i].OtherCluster = outputOf(id), nil
	}
	result.HTTPIngresses, result.Schedules = nil, nil // web clients and ticks are those of the real application
	// No service gets a request: they would be real orders. They wait, and go with the topics.
	result.HTTPEgresses = slices.Clone(m.HTTPEgresses)
	for i := range result.HTTPEgresses {
		result.HTTPEgresses[i].Paused, result.HTTPEgresses[i].MaxWaiting = true, math.MaxInt32
	}
	return &result
}

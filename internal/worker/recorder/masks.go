package recorder

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// maskPatience is after how many messages a mask is reported that has hidden nothing: a misspelt one lets secrets into the topic.
const maskPatience = 100

// idleMasks are those of the module that have hidden nothing yet.
type idleMasks struct {
	names    []string
	messages int // recorded since the last one came
}

// watch adds the masks that are new, and forgets those that are gone.
func (m *idleMasks) watch(before, now []string) {
	m.names = slices.DeleteFunc(m.names, func(name string) bool { return !slices.Contains(now, name) })
	for _, name := range now {
		if !slices.Contains(before, name) && !slices.Contains(m.names, name) {
			m.names, m.messages = append(m.names, name), 0
		}
	}
}

func masksOf(setting *module.Recording) []string {
	if setting == nil {
		return nil
	}
	return setting.Mask
}

// mask hides the values of a call that must not be recorded.
func (r *Recorder) mask(c *recording.Call) {
	idle := &r.idle
	if len(idle.names) > 0 { // in a pass of its own: Mask asks for no type of a value that its name hides
		c.EachName(func(name string) {
			idle.names = slices.DeleteFunc(idle.names, func(mask string) bool { return protocol.MatchesAny([]string{mask}, name) })
		})
		idle.messages += max(len(c.Inputs), 1)
	}
	if idle.messages >= maskPatience && len(idle.names) > 0 {
		r.Log.Warn("masks have hidden nothing so far: unless such values are rare, check their names in recording.mask", "masks", idle.names, "messages", idle.messages)
		idle.names = nil
	}
	c.Mask(r.run.setting.Masks)
}

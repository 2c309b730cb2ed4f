package statefuntest

import (
	"fmt"
	"slices"
	"sort"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// A tokenOf names a delayed message. The tokens of an id are shared by its functions.
type tokenOf struct{ id, token string }

// scheduleAll takes the delayed messages of an answer: all of them, or none.
func (h *Harness) scheduleAll(from protocol.Address, answer *protocol.Answer, batch []message) error {
	var before []timer
	if h.mayRepeatToken(from, answer.Delayed) { // Nothing else fails, and a copy for each answer would make wide tests slow.
		before = slices.Clone(h.timers)
	}
	for _, d := range answer.Delayed {
		if err := h.schedule(from, d, answer, batch); err != nil {
			h.timers = nil
			for _, t := range before {
				h.addTimer(t)
			}
			return err
		}
	}
	return nil
}

func (h *Harness) mayRepeatToken(from protocol.Address, delayed []protocol.DelayedMessage) bool {
	seen := map[string]bool{}
	for _, d := range delayed {
		if d.Cancel || d.Token == "" {
			continue
		}
		if seen[d.Token] || h.findTimer(tokenOf{from.ID, d.Token}) >= 0 {
			return true
		}
		seen[d.Token] = true
	}
	return false
}

// schedule keeps a delayed message in the order of time.
func (h *Harness) schedule(from protocol.Address, d protocol.DelayedMessage, answer *protocol.Answer, batch []message) error {
	switch i := h.findTimer(tokenOf{from.ID, d.Token}); {
	case d.Forget:
		h.timers = slices.DeleteFunc(h.timers, func(t timer) bool { return *t.caller == from && t.target == from })
	case d.Cancel && i >= 0:
		h.timers = without(h.timers, i)
	case d.Cancel:
	case i >= 0:
		return fmt.Errorf("a delayed message with the token %q waits already: a runtime refuses a second one", d.Token)
	default:
		h.addTimer(h.timerOf(from, d, answer, batch))
	}
	return nil
}

func (h *Harness) addTimer(t timer) {
	h.timers = slices.Insert(h.timers, sort.Search(len(h.timers), func(i int) bool { return h.timers[i].at.After(t.at) }), t)
	if t.token != "" {
		h.tokens[tokenOf{t.caller.ID, t.token}] = t.at
	}
}

// findTimer returns the index of the timer with a token, or -1.
func (h *Harness) findTimer(key tokenOf) int {
	at, has := h.tokens[key]
	i := sort.Search(len(h.timers), func(i int) bool { return !h.timers[i].at.Before(at) })
	for ; has && i < len(h.timers) && h.timers[i].at.Equal(at); i++ {
		if t := &h.timers[i]; t.token == key.token && t.caller.ID == key.id {
			return i
		}
	}
	return -1
}

// without moves the shorter side of the list.
func without(timers []timer, i int) []timer {
	if i >= len(timers)/2 {
		return slices.Delete(timers, i, i+1)
	}
	copy(timers[1:], timers[:i])
	return timers[1:]
}

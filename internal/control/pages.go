package control

import (
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
)

// WithPages returns the sorted names of the states that a revert of some states brings back. The journal or the history of a workflow is a head and its
// pages, and the name of any of them stands for all.
func WithPages(names []string, past []PastState, today []StateValue) []string {
	heads := map[string]string{}
	note := func(name, typename string) {
		head := notice.HeadOf(name, typename)
		heads[name], heads[head] = head, head
	}
	for _, s := range past {
		if s.Value != nil {
			note(s.Name, s.Value.Type)
		}
	}
	for i := range today {
		note(today[i].Name, today[i].Value.Type)
	}
	all := slices.Clone(names)
	for name, head := range heads {
		if slices.ContainsFunc(names, func(named string) bool { return heads[named] == head }) {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

package statenames

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

func TestNamesAreRivalsIfNoVersionHasToldBoth(t *testing.T) {
	// Each letter is a state, and those behind a minus are listed as removed.
	for versions, want := range map[string]string{
		"ab abc ab":  "",
		"abc a":      "",
		"ab abc ac":  "",
		"ab ac":      "bc cb",
		"ab ac ac-b": "",
		"ab-x abc":   "",
		"ab ac abd":  "bc cb cd dc",
	} {
		var h History
		for version := range strings.FieldsSeq(versions) {
			declared, removed, _ := strings.Cut(version, "-")
			answer := protocol.Answer{Names: strings.Split(declared+removed, "")}
			for name := range strings.SplitSeq(declared, "") {
				answer.Missing = append(answer.Missing, protocol.StateSpec{Name: name})
			}
			h, _ = h.WithAnswer(&answer, nil)
		}
		var pairs []string
		for _, one := range h.Rivalries() {
			for _, mark := range one.Marks {
				stored, rival, _ := ParseMark(mark)
				pairs = append(pairs, stored+rival)
			}
		}
		if got := strings.Join(pairs, " "); got != want {
			t.Errorf("the versions %s have the rivals %q, want %q", versions, got, want)
		}
	}
}

func TestTheStatesOfAnSDKThatHasToldNoNamesAreAVersion(t *testing.T) {
	answer := protocol.Answer{Names: []string{"a", "c"}, Missing: []protocol.StateSpec{{Name: "c"}}}
	if h, _ := (History{}).WithAnswer(&answer, []string{"b", "a"}); len(h.Rivalries()) != 2 {
		t.Errorf("the rivals are %v, want b and c", h.Rivalries())
	}
}

package cluster

import "testing"

func TestAWorkerIsASpareIfOthersHaveAllPartitions(t *testing.T) {
	me, first, second := Member{Name: "me"}, Member{Name: "w1", Owns: []int32{0}}, Member{Name: "w2", Owns: []int32{1}}
	for name, tt := range map[string]struct {
		live  []Member
		state string
		spare bool
	}{
		"others have all":            {[]Member{first, second, me}, "Stable", true},
		"partitions move":            {[]Member{first, second, me}, "Reconciling", false},
		"one is between two owners":  {[]Member{first, me}, "Stable", false},
		"its killed process has one": {[]Member{first, {Name: "me", Owns: []int32{1}}, me}, "Stable", false},
		"it has one that was added":  {[]Member{first, second, {Name: "me", Owns: []int32{2}}}, "Stable", true},
		"nobody has joined":          {nil, "", false},
	} {
		if got := isSpare(tt.live, tt.state, "me", 2); got != tt.spare {
			t.Errorf("%s: %v", name, got)
		}
	}
}

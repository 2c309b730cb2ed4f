package topics_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestTheApplicationOfAModuleWithSeveralGroups(t *testing.T) {
	for name, c := range map[string]struct {
		exist      []string // applications on the cluster, which have read the topic
		candidates []string // nil: the one group b
		want, err  string
		relatives  []string
	}{
		"a new one has the first name":              {nil, []string{"a", "b"}, "a", "", nil},
		"one that exists keeps its name":            {[]string{"b"}, []string{"a", "b"}, "b", "", nil},
		"two exist":                                 {[]string{"a", "b"}, []string{"a", "b"}, "", "several applications on this cluster, a and b", nil},
		"the naming ingress was removed, two stay":  {[]string{"a"}, []string{"b", "c"}, "", "but a reads the same topics", nil},
		"the naming ingress was removed, one stays": {[]string{"a"}, nil, "b", "", []string{"a"}},
	} {
		virtual.Subtest(t, name, func(t *testing.T) {
			b := open(t)
			b.create(t, "names", 1, nil)
			for _, id := range c.exist {
				b.create(t, topics.Mailbox(id), 1, nil)
				b.create(t, topics.ChangelogOf(id, 1), 1, nil)
				offsets := kadm.Offsets{}
				offsets.AddOffset("names", 0, 0, -1)
				if _, err := kadm.NewClient(b.cl).CommitOffsets(wait.Context(t), id, offsets); err != nil {
					t.Fatal(err)
				}
			}
			m := app("names")
			m.Candidates, m.Application = c.candidates, module.Application{ID: "b"}
			if c.candidates != nil {
				m.Application.ID = c.candidates[0]
			}
			got, err := topics.ChooseApplication(wait.Context(t), b.cl, m)
			if c.err != "" {
				if err == nil || !strings.Contains(err.Error(), c.err) {
					t.Errorf("%v, want %q", err, c.err)
				}
				return
			}
			if err != nil || got.ID != c.want || !slices.Equal(got.Relatives, c.relatives) {
				t.Errorf("%+v, %v, want %s of %v", got, err, c.want, c.relatives)
			}
		})
	}
}

package topics

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	brokers "github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// A Choice is which application a module is of.
type Choice struct {
	ID string
	// Relatives are other applications of the cluster that read all ingress topics of the module, when the application itself
	// is new. One of them may be the same application under the name that it had before an ingress was removed.
	Relatives []string
}

// ChooseApplication finds the application of a module on the cluster. Where the ingresses have several consumer groups, the
// one that names an existing application is its id, however the ingresses are ordered and whichever were added; of a new
// application it is the first one in the order of the alphabet. It is an error when several of them exist, and when an
// application of another name reads the same topics: a guess could part the application from its state.
func ChooseApplication(ctx context.Context, cl *kgo.Client, m *module.Module) (Choice, error) {
	all, err := readTopics(ctx, cl, nil)
	if err != nil {
		return Choice{}, err
	}
	candidates := m.Candidates
	if len(candidates) == 0 {
		candidates = []string{m.Application.ID}
	}
	existing := slices.DeleteFunc(slices.Clone(candidates), func(id string) bool { return !all.hasApplication(id) })
	switch {
	case len(existing) == 1:
		return Choice{ID: existing[0]}, nil
	case len(existing) > 1:
		return Choice{}, wording.Errorf("the consumer groups of the ingresses belong to several applications on this cluster, %s: choose one with %s",
			strings.Join(existing, " and "), wording.ApplicationID)
	}
	relatives := relatives(ctx, cl, all, m)
	if len(relatives) > 0 && len(candidates) > 1 {
		return Choice{}, wording.Errorf("application %s is new on this cluster, but %s reads the same topics: "+
			"to continue with its state, give that id with %s; to start with empty state, give %s",
			m.Application.ID, strings.Join(relatives, ", "), wording.ApplicationID, m.Application.ID)
	}
	return Choice{ID: m.Application.ID, Relatives: relatives}, nil
}

// hasApplication looks for the topics of any generation.
func (c *cluster) hasApplication(id string) bool {
	form := generationForm(id)
	for name := range c.topics {
		if form.MatchString(name) {
			return true
		}
	}
	return false
}

// relatives are the applications whose groups have offsets of all ingress topics. A group that may not be read is left out.
func relatives(ctx context.Context, cl *kgo.Client, all *cluster, m *module.Module) (ids []string) {
	var read []string
	for _, in := range m.Ingresses {
		for _, t := range in.Topics {
			if in.OtherCluster == nil {
				read = append(read, t.Topic)
			}
		}
	}
	for name := range all.topics {
		id, is := strings.CutSuffix(name, Changelog(""))
		if _, mailbox := all.topics[Mailbox(id)]; !is || !mailbox || len(read) == 0 {
			continue
		}
		offsets, err := brokers.NewAdmin(cl).FetchOffsets(ctx, id)
		if err == nil && !slices.ContainsFunc(read, func(topic string) bool { return len(offsets[topic]) == 0 }) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

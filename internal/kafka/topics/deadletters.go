package topics

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

// unchosenRetention is what the dead-letter topics of applications that began up to 0.9.0 have.
// Any other value is the operator's choice.
const unchosenRetention = 14 * 24 * time.Hour

// keepDeadLetters lifts a retention that nobody has chosen from the dead-letter topic. The application
// runs with it only on a cluster that allows no more.
func (p *Plan) keepDeadLetters(ctx context.Context, cl *kgo.Client) error {
	t, _ := p.Topic(RoleDeadLetter)
	found := t.Configs[retentionMs]
	if !t.Exists || found != milliseconds(unchosenRetention) {
		return nil
	}
	switch err := alter(ctx, cl, t.Name, retentionMs, "-1", false); {
	case err == nil:
		t.Configs[retentionMs] = "-1"
	case forbidden(err):
		return Errors{{Topic: t.Name, Setting: retentionMs, Found: found, Fix: p.alter(t.Name, retentionMs, "-1"),
			Wanted: "-1, so that no dead letter expires, or another limit of your choice"}}
	case kafka.Unreachable(err), ctx.Err() != nil:
		return fmt.Errorf("lift the retention of topic %s: %w", t.Name, err)
	default:
		p.Warnings = append(p.Warnings, fmt.Sprintf("topic %s deletes dead letters after two weeks, and the cluster refuses to change that: %v", t.Name, err))
	}
	return nil
}

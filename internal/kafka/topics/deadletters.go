package topics

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
)

// unchosenRetention is what the dead-letter topics of applications that began up to 0.9.0 have.
// Any other value is the operator's choice.
const unchosenRetention = 14 * 24 * time.Hour

// RetentionLifted is for an operator who has meant the two weeks.
const RetentionLifted = "dead letters no longer expire after two weeks; to keep that limit, set retention.ms=1209600001"

// HasUnchosenRetention reports whether dead letters expire after a time that nobody has chosen.
func (p *Plan) HasUnchosenRetention() bool {
	t, _ := p.Topic(RoleDeadLetter)
	return t.Exists && t.Configs[retentionMs] == milliseconds(unchosenRetention)
}

// expiry tells of that retention before a worker meets it, because the usual rights of a worker do not
// let it change a topic.
func (p *Plan) expiry() Concession {
	return Concession{
		Topic: p.DeadLetterName(), Setting: retentionMs, Found: milliseconds(unchosenRetention), Wanted: "-1",
		Effect: "dead letters expire, so a worker tries to change that, and does not start if it lacks AlterConfigs; " +
			"to keep a limit, set any other value, or else run: " + p.alter(p.DeadLetterName(), retentionMs, "-1"),
	}
}

// keepDeadLetters lifts a retention that nobody has chosen from the dead-letter topic. The application
// runs with it only on a cluster that allows no more.
func (p *Plan) keepDeadLetters(ctx context.Context, cl *kgo.Client) error {
	if !p.HasUnchosenRetention() {
		return nil
	}
	t, _ := p.Topic(RoleDeadLetter)
	told := p.expiry()
	p.Concessions = slices.DeleteFunc(p.Concessions, func(c Concession) bool { return c == told })
	p.Warnings = slices.DeleteFunc(p.Warnings, func(text string) bool { return text == told.String() })
	switch err := alter(ctx, cl, t.Name, retentionMs, "-1", false); {
	case err == nil:
		t.Configs[retentionMs] = "-1"
		p.Warnings = append(p.Warnings, "topic "+t.Name+": "+RetentionLifted)
	case forbidden(err):
		return Errors{{Topic: t.Name, Setting: retentionMs, Found: told.Found, Fix: p.alter(t.Name, retentionMs, "-1"),
			Wanted: "-1, so that no dead letter expires, or another limit of your choice"}}
	case kafka.Unreachable(err), ctx.Err() != nil:
		return fmt.Errorf("lift the retention of topic %s: %w", t.Name, err)
	default:
		told.Effect = fmt.Sprintf("dead letters expire after two weeks, and the cluster refuses to change that: %v", err)
		p.Concessions, p.Warnings = append(p.Concessions, told), append(p.Warnings, told.String())
	}
	return nil
}

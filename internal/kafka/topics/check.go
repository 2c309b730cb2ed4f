package topics

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// Problem is one setting that the application cannot run with.
type Problem struct {
	// Topic is empty when the problem is not one topic's.
	Topic string
	// Setting is a Kafka setting, or partitions.
	Setting       string
	Found, Wanted string
	// Fix says what to do, mostly as a command.
	Fix string
}

// missing is what is Found of a topic that does not exist.
const missing = "missing"

// Error is the problem on one line.
func (p Problem) Error() string {
	if p.Found == missing {
		return fmt.Sprintf("topic %s, the %s, does not exist; create it with: %s", p.Topic, p.Setting, p.Fix)
	}
	subject := p.Setting
	if p.Topic != "" {
		subject = "topic " + p.Topic + ": " + p.Setting
	}
	return fmt.Sprintf("%s is %s, want %s; to fix it: %s", subject, p.Found, p.Wanted, p.Fix)
}

// Errors are all problems found at once.
type Errors []Problem

// Error has a line a problem.
func (e Errors) Error() string {
	lines := make([]string, len(e))
	for i, p := range e {
		lines[i] = p.Error()
	}
	return strings.Join(lines, "\n")
}

// check compares an existing topic of the application's own with the wanted one. Settings that only make it slower, like
// the segment sizes, are the operator's.
func (p *Plan) check(want Topic, f found) Errors {
	var problems Errors
	if want.Role == RoleMailbox || want.Role == RoleChangelog {
		if f.partitions != want.Partitions {
			problems = append(problems, p.partitionProblem(want, f.partitions))
		}
	}
	problems = append(problems, p.checkCleanup(want, f)...)
	// A topic of the program's own may take less: whoever appends is told.
	if want.Role != RoleOwn {
		problems = append(problems, p.checkSize(want, f)...)
	}
	return problems
}

// checkCleanup checks the settings under which Kafka removes records.
func (p *Plan) checkCleanup(want Topic, f found) (problems Errors) {
	configs := func(setting, wanted, value string) {
		problems = append(problems, Problem{Topic: want.Name, Setting: setting, Found: cmp.Or(f.configs[setting], "not set"), Wanted: wanted,
			Fix: p.alter(want.Name, setting, value)})
	}
	if want.Role != RoleDeadLetter {
		// What retention deletes here is lost state or a lost message.
		for _, setting := range []string{retentionMs, retentionBytes} {
			if f.tells(setting) && f.configs[setting] != "-1" {
				configs(setting, "-1", "-1")
			}
		}
	}
	policies := strings.Split(strings.ReplaceAll(f.configs[cleanupPolicy], " ", ""), ",")
	if f.tells(cleanupPolicy) && !slices.Equal(policies, []string{want.Configs[cleanupPolicy]}) {
		configs(cleanupPolicy, want.Configs[cleanupPolicy], want.Configs[cleanupPolicy])
	}
	return problems
}

// tells is false for a setting that the broker keeps to itself, as some services do.
func (f found) tells(setting string) bool { return f.configs[setting] != "" }

// leastMessageBytes is what the application's own topics must take: its own rows, which no limit of a module makes smaller.
const leastMessageBytes = 256 << 10

// checkSize accepts topics that take less than the ingress topics do, since many services have a limit: what does not fit
// becomes a dead letter.
func (p *Plan) checkSize(want Topic, f found) Errors {
	has, wanted := f.topic(want).takes(), number(want.Configs[maxMessageBytes])
	switch {
	case has >= wanted:
		return nil
	case has < leastMessageBytes:
		return Errors{{Topic: want.Name, Setting: maxMessageBytes, Found: strconv.FormatInt(has, 10), Wanted: fmt.Sprintf("at least %d", leastMessageBytes),
			Fix: p.alter(want.Name, maxMessageBytes, want.Configs[maxMessageBytes])}}
	}
	known := slices.ContainsFunc(p.Concessions, func(c Concession) bool { return c.Topic == want.Name && c.Setting == maxMessageBytes })
	if !known {
		p.Concessions = append(p.Concessions, Concession{
			Topic: want.Name, Setting: maxMessageBytes, Found: strconv.FormatInt(has, 10),
			Wanted: fmt.Sprintf("%d (the largest of the ingress topics, and %d for the envelope)", wanted, EnvelopeBytes),
			Effect: effectOf(maxMessageBytes) + "; where the cluster allows it: " + p.alter(want.Name, maxMessageBytes, want.Configs[maxMessageBytes]),
		})
	}
	return nil
}

// partitionProblem has three ways out: the count that the topic has, a rescale, or a new beginning. Where the two topics differ, no count
// fits both.
func (p *Plan) partitionProblem(want Topic, count int32) Problem {
	if p.uneven {
		return Problem{
			Topic: want.Name, Setting: "partitions", Found: strconv.Itoa(int(count)), Wanted: strconv.Itoa(int(want.Partitions)),
			Fix: fmt.Sprintf("%s and %s have different numbers of partitions, as when somebody has given one of them more: "+
				"stop all workers and run statefun-kafka rescale --partitions %d, which keeps the state",
				p.MailboxName(), p.ChangelogName(), want.Partitions),
		}
	}
	return Problem{
		Topic: want.Name, Setting: "partitions", Found: strconv.Itoa(int(count)), Wanted: strconv.Itoa(int(want.Partitions)),
		Fix: fmt.Sprintf("set %s to %d; or stop all workers and run statefun-kafka rescale --partitions %d, which keeps the state; "+
			"or, to start with empty state, delete both topics: %s --delete --topic '%s|%s'",
			p.module.Reader.Name(wording.Partitions), count, want.Partitions, p.tool("kafka-topics.sh"), p.MailboxName(), p.ChangelogName()),
	}
}

func (p *Plan) missingIngress(ingress string, topic Topic) Problem {
	return Problem{
		Topic: topic.Name, Setting: "ingress topic of " + ingress, Found: missing, Wanted: "an existing topic",
		Fix: fmt.Sprintf("%s --create --topic %s --partitions %d, or %s",
			p.tool("kafka-topics.sh"), topic.Name, topic.Partitions, p.module.Reader.Name(wording.CreateTopics)),
	}
}

func (p *Plan) alter(topic, setting, value string) string {
	return fmt.Sprintf("%s --alter --entity-type topics --entity-name %s --add-config %s=%s", p.tool("kafka-configs.sh"), topic, setting, value)
}

func (p *Plan) tool(name string) string {
	return name + " --bootstrap-server " + strings.Join(p.brokers, ",")
}

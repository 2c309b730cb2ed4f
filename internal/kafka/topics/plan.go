package topics

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

const (
	// EnvelopeBytes is what a record grows by on its way into mailbox, changelog or dead-letter topic: target and caller,
	// whose ids are the record's key, and the provenance headers.
	EnvelopeBytes = 64 << 10

	// kafkaMaxMessageBytes is Kafka's own default for max.message.bytes.
	kafkaMaxMessageBytes = 1048588

	// untoldMessageBytes is taken for the limit of a topic whose broker does not tell it: a little below the smallest default
	// that is known, 1 MiB.
	untoldMessageBytes = 1000000

	// Compaction reads closed segments only. With the defaults (a week, 1 GiB) a restore from an empty disk would read
	// every version of a row of the last days.
	changelogSegmentAge   = 10 * time.Minute
	changelogSegmentBytes = 64 << 20
	changelogDirtyRatio   = "0.1"

	// tombstoneRetention is Kafka's default, given explicitly because a worker's local state relies on it.
	tombstoneRetention = 24 * time.Hour

	// createdRetention is for ingress and egress topics that are created here: Kafka's default.
	createdRetention = 7 * 24 * time.Hour
)

// lay fills in the plan from what the cluster has and returns what is wrong with it.
func (p *Plan) lay(c *cluster) error {
	p.ids = make(map[string][16]byte)
	for name, f := range c.topics {
		p.ids[name] = f.id
	}
	ingresses, problems := p.layIngresses(c)
	if p.rescaling && !p.options.Completes {
		problems = append(problems, p.incomplete())
	}
	p.Partitions = p.partitionCount(c, ingresses)
	if p.module.Bare && p.explicitPartitions() == 0 && !p.begun(c) {
		return Errors{p.noApplication()}
	}
	if p.Partitions == 0 {
		problems = append(problems, Problem{Setting: "partitions", Found: "not known, because there is no ingress topic", Wanted: "a number",
			Fix: "set " + p.module.Reader.Name(wording.Partitions)})
	}
	mailbox, both := c.topics[p.MailboxName()]
	changelog, also := c.topics[p.ChangelogName()]
	p.uneven = both && also && mailbox.partitions != changelog.partitions
	p.Topics, p.Concessions = nil, slices.Clone(p.created)
	for _, t := range p.wanted(c, ingresses) {
		f, exists := c.topics[t.Name]
		if !exists {
			p.Topics = append(p.Topics, t)
			continue
		}
		problems = append(problems, p.check(t, f)...)
		p.Topics = append(p.Topics, f.topic(t))
	}
	p.Topics = append(p.Topics, ingresses...)
	problems = append(problems, p.layOwn(c, p.largestRecord(c, ingresses))...)
	p.layEgresses(c)
	planned, _ := p.Topic(RoleChangelog)
	p.Tombstones = &TombstoneHistory{}
	p.Tombstones.Note(planned.Configs)
	p.TombstoneRetention = p.Tombstones.Latest()
	if p.HasUnchosenRetention() {
		p.Concessions = append(p.Concessions, p.expiry())
	}
	p.Warnings = p.warnings(c)
	if len(problems) == 0 {
		return nil
	}
	return problems
}

// topic is a planned topic as the cluster has it.
func (f found) topic(planned Topic) Topic {
	t := Topic{Name: planned.Name, Role: planned.Role, Partitions: f.partitions, Replication: f.replication, Exists: true, Configs: make(map[string]string)}
	for _, key := range shown {
		if value, ok := f.configs[key]; ok {
			t.Configs[key] = value
		}
	}
	return t
}

func (p *Plan) layIngresses(c *cluster) ([]Topic, Errors) {
	var list []Topic
	var problems Errors
	p.deleted = nil
	seen := make(map[string]bool)
	for _, in := range p.ingresses() {
		for _, it := range in.Topics {
			if seen[it.Topic] || it.Own {
				continue
			}
			seen[it.Topic] = true
			t := p.ordinary(it.Topic, RoleIngress, p.ingressPartitions(c))
			if f, ok := c.topics[it.Topic]; ok {
				t = f.topic(t)
			} else if p.module.Bare {
				p.deleted = append(p.deleted, it.Topic)
				continue
			} else if !p.options.CreateIngress {
				problems = append(problems, p.missingIngress(in.ID.String(), t))
			}
			t.IDFrom = it.ID
			list = append(list, t)
		}
	}
	return list, problems
}

func (p *Plan) layEgresses(c *cluster) {
	known := make(map[string]bool)
	for _, t := range p.Topics {
		known[t.Name] = true
	}
	for _, wanted := range p.options.Egress {
		if known[wanted.Name] {
			continue
		}
		known[wanted.Name] = true
		t := p.ordinary(wanted.Name, RoleEgress, wanted.Partitions)
		if f, ok := c.topics[wanted.Name]; ok {
			t = f.topic(t)
		}
		p.Topics = append(p.Topics, t)
	}
}

// ingressPartitions is the count of an ingress topic that is created: that of the application, so that its records stay with
// the worker that reads them.
func (p *Plan) ingressPartitions(c *cluster) int32 {
	if p.options.IngressPartitions > 0 {
		return p.options.IngressPartitions
	}
	var existing []Topic
	for _, in := range p.ingresses() {
		for _, t := range in.Topics {
			existing = append(existing, Topic{Partitions: c.topics[t.Topic].partitions})
		}
	}
	return p.partitionCount(c, existing) // ordinary has the default for 0
}

func (p *Plan) explicitPartitions() int32 {
	if p.options.Partitions > 0 {
		return p.options.Partitions
	}
	return int32(p.module.Application.Partitions)
}

// partitionCount is N. An application that exists keeps its count when an ingress topic grows: the addresses of its state
// are where that count put them.
func (p *Plan) partitionCount(c *cluster, ingresses []Topic) int32 {
	if n := p.explicitPartitions(); n > 0 {
		return n
	}
	for _, name := range []string{p.ChangelogName(), p.MailboxName()} {
		if f, ok := c.topics[name]; ok {
			return f.partitions
		}
	}
	var largest int32
	for _, t := range ingresses {
		largest = max(largest, t.Partitions)
	}
	own := p.ownTopics()
	for _, name := range own {
		largest = max(largest, c.topics[name].partitions)
	}
	if largest == 0 && len(own)+len(p.module.HTTPIngresses)+len(p.module.Schedules) > 0 {
		return defaultPartitions
	}
	return largest
}

// wanted are the three topics of the application's own.
func (p *Plan) wanted(c *cluster, ingresses []Topic) []Topic {
	size := strconv.FormatInt(p.largestRecord(c, ingresses)+EnvelopeBytes, 10)
	topic := func(name, role string, partitions int32, configs map[string]string) Topic {
		configs[maxMessageBytes] = size
		return Topic{Name: name, Role: role, Partitions: partitions, Replication: p.options.Replication, Configs: configs}
	}
	return []Topic{
		topic(p.MailboxName(), RoleMailbox, p.Partitions, map[string]string{
			cleanupPolicy:  "delete",
			retentionMs:    "-1",
			retentionBytes: "-1",
		}),
		topic(p.ChangelogName(), RoleChangelog, p.Partitions, map[string]string{
			cleanupPolicy:     "compact",
			retentionMs:       "-1",
			retentionBytes:    "-1",
			segmentMs:         milliseconds(changelogSegmentAge),
			segmentBytes:      strconv.Itoa(changelogSegmentBytes),
			minDirtyRatio:     changelogDirtyRatio,
			deleteRetentionMs: milliseconds(tombstoneRetention),
		}),
		topic(p.DeadLetterName(), RoleDeadLetter, 1, map[string]string{
			cleanupPolicy: "delete",
			retentionMs:   "-1", // A dead letter may be the only trace of a payment.
		}),
	}
}

// largestRecord is what an ingress topic takes at most.
func (p *Plan) largestRecord(c *cluster, ingresses []Topic) int64 {
	largest := int64(kafkaMaxMessageBytes)
	for _, t := range ingresses {
		largest = max(largest, number(t.Configs[maxMessageBytes]))
	}
	for _, name := range p.ownTopics() {
		largest = max(largest, number(c.topics[name].configs[maxMessageBytes]))
	}
	return largest
}

// ordinary is an ingress or egress topic that would be created.
func (p *Plan) ordinary(name, role string, partitions int32) Topic {
	if partitions <= 0 {
		partitions = defaultPartitions
	}
	return Topic{Name: name, Role: role, Partitions: partitions, Replication: p.options.Replication, Configs: map[string]string{
		cleanupPolicy:   "delete",
		retentionMs:     milliseconds(createdRetention),
		maxMessageBytes: strconv.Itoa(kafkaMaxMessageBytes),
	}}
}

func (p *Plan) warnings(c *cluster) []string {
	list := p.gone()
	for _, c := range p.Concessions {
		list = append(list, c.String())
	}
	for _, t := range p.Topics {
		if (t.Role == RoleIngress || t.Role == RoleOwn) && p.Partitions > 0 && t.Partitions%p.Partitions != 0 && t.IDFrom.IsZero() {
			list = append(list, fmt.Sprintf("ingress topic %s has %d partitions, the application %d: "+
				"records take a detour through the mailbox topic, which is correct but slower; a multiple of %d partitions avoids it",
				t.Name, t.Partitions, p.Partitions, p.Partitions))
		}
		if t.Exists && (t.Role == RoleChangelog || t.Role == RoleMailbox || t.Role == RoleOwn) && t.Replication == 1 && c.brokers > 1 {
			list = append(list, fmt.Sprintf("topic %s has one replica on a cluster of %d brokers: if that broker loses its disk, the content is lost", t.Name, c.brokers))
		}
	}
	return list
}

func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

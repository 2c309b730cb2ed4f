package doctor

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// missing is what the plan says of a topic that is not there.
const missing = "missing"

func noPlan(f *Facts) []verdict {
	return []verdict{unknown("allow Describe and DescribeConfigs on the topics of the application and of its ingresses", "the topics could not be read: %s", f.PlanError)}
}

// topicSettings passes on what the check of a worker's start refuses; topics is the one place with an opinion of it.
func topicSettings(f *Facts) []verdict {
	if f.Plan == nil {
		return noPlan(f)
	}
	var list []verdict
	for _, p := range f.Problems {
		if p.Found != missing {
			list = append(list, broken(p.Fix, "%s is %s, want %s", p.Setting, p.Found, p.Wanted).of(p.Topic))
		}
	}
	if m := f.Misplaced; m != nil {
		list = append(list, broken(m.Fix(), "%s", m.Found()).of(m.Changelog))
	}
	if f.LayoutError != "" {
		list = append(list, unknown("allow Read on it", "whether somebody has given it more partitions could not be read: %s", f.LayoutError).of(f.Changelog))
	}
	for _, c := range f.Plan.Concessions {
		list = append(list, warning("", "%s is %s instead of %s: %s", c.Setting, c.Found, c.Wanted, c.Effect).of(c.Topic))
	}
	return append(list, ok("%d partitions; the existing topics have the right settings, workers create the others", f.Plan.Partitions))
}

// topicPair finds half an application: one of the two topics was deleted, or copied without the other.
func topicPair(f *Facts) []verdict {
	mailbox, changelog := f.Topics[f.Mailbox], f.Topics[f.Changelog]
	has := func(t *Topic) bool { return t != nil && (t.Exists || t.Error != "") }
	if has(mailbox) == has(changelog) {
		if has(mailbox) {
			return []verdict{ok("mailbox and changelog both exist")}
		}
		return []verdict{ok("mailbox and changelog do not exist yet: the first worker creates them")}
	}
	there, gone := f.Mailbox, f.Changelog
	if has(changelog) {
		there, gone = gone, there
	}
	if f.neverCommitted() {
		return []verdict{warning("start a worker, which creates it; but if the application has run before, run statefun-kafka recover",
			"%s exists and %s does not, and the group has committed nothing: the first start was probably interrupted", there, gone).of(gone)}
	}
	return []verdict{broken("keep the state folders, stop all workers, and run statefun-kafka recover with a --state-dir for each folder",
		"%s exists and %s does not: state or messages are lost", there, gone).of(gone)}
}

// neverCommitted tells whether no worker has committed on this cluster, as far as the group shows it.
func (f *Facts) neverCommitted() bool {
	return f.Group.Error == "" && (!f.Group.Asked || f.Group.State == "Dead")
}

// shortTombstones is a time that the restore or the backup of a large state can outlast.
const shortTombstones = 4 * time.Hour

func tombstones(f *Facts) []verdict {
	if f.Plan == nil {
		return noPlan(f)
	}
	if kept := f.Plan.TombstoneRetention; kept < shortTombstones {
		return []verdict{warning(f.alter(f.Changelog, "delete.retention.ms", strconv.FormatInt((24*time.Hour).Milliseconds(), 10)),
			"delete.retention.ms is %s: a restore that takes more than half of this time reads the changelog twice", kept).of(f.Changelog)}
	}
	return []verdict{ok("the changelog keeps deletions for %s; a restore that takes more than half of this time reads the changelog twice",
		f.Plan.TombstoneRetention)}
}

func compression(f *Facts) []verdict {
	var list []verdict
	read := 0
	for _, name := range []string{f.Mailbox, f.Changelog, f.DeadLetter} {
		t := f.Topics[name]
		if t == nil || !t.Exists {
			continue
		}
		switch kind := t.Settings["compression.type"]; kind {
		case "producer", "uncompressed":
			read++
		case "":
			list = append(list, unknown("allow DescribeConfigs on it", "not known: %s", cmp.Or(t.SettingsError, "the broker does not report compression.type")).of(name))
		default:
			list = append(list, warning(f.alter(name, "compression.type", "producer"),
				"compression.type=%s: the broker compresses everything that workers write again", kind).of(name))
		}
	}
	return append(list, ok("the brokers keep the compression of %s", wording.Count(read, "topic", "topics")))
}

func cleaner(f *Facts) []verdict {
	told := false
	for _, b := range f.answering() {
		switch b.Settings["log.cleaner.enable"] {
		case "true":
			told = true
		case "false":
			return []verdict{warning("set log.cleaner.enable=true in the settings file of every broker",
				"log.cleaner.enable=false: the changelog and the offsets topic grow without limit, and restoring state takes longer and longer").of(b.name())}
		}
	}
	if !told {
		return []verdict{unknown(seeItself, "no broker reports log.cleaner.enable")}
	}
	return []verdict{ok("enabled. To see whether it works, watch the metric kafka.log:type=LogCleanerManager,name=uncleanable-partitions-count")}
}

func ingressTopics(f *Facts) []verdict {
	if f.Plan == nil {
		return noPlan(f)
	}
	var ifDeleted string
	if !f.neverCommitted() {
		ifDeleted = "if the application has read this topic, write a topic of another name into the module, because workers do not read a recreated one; otherwise: "
	}
	var list []verdict
	for _, p := range f.Problems {
		if p.Found == missing {
			list = append(list, broken(ifDeleted+p.Fix, "the %s does not exist", p.Setting).of(p.Topic))
		}
	}
	return append(list, ok("%s", wording.Count(len(f.Ingresses), "topic exists", "topics exist")))
}

func ingressPartitions(f *Facts) []verdict {
	if f.Plan == nil || f.Plan.Partitions == 0 {
		return []verdict{unknown("", "the partitions of the application are not known yet")}
	}
	var list []verdict
	for _, t := range f.Plan.Topics {
		if t.Role != topics.RoleIngress && t.Role != topics.RoleOwn || !t.Exists {
			continue
		}
		if id := t.IDFrom; !id.IsZero() {
			list = append(list, ok("the id is %s: records are passed on to the worker of their id, in the order of each partition", id).of(t.Name))
		} else if n := f.Plan.Partitions; t.Partitions%n == 0 {
			list = append(list, ok("%d partitions for %d of the application: records stay with the worker that reads them", t.Partitions, n).of(t.Name))
		} else {
			list = append(list, ok("%d partitions for %d of the application: records take a detour through the mailbox topic, which is correct but slower; "+
				"a multiple of %d partitions avoids it", t.Partitions, n, n).of(t.Name))
		}
	}
	if len(list) == 0 {
		list = append(list, ok("there is no ingress topic"))
	}
	return list
}

// ingressesRead calls rule for each ingress topic that exists; what has no settings is unknown.
func (f *Facts) ingressesRead(summary string, rule func(*Topic) (verdict, bool)) []verdict {
	var list []verdict
	for _, name := range f.Ingresses {
		t := f.Topics[name]
		switch {
		case t == nil || !t.Exists && t.Error == "":
			continue
		case t.Error != "" || t.Settings == nil:
			list = append(list, unknown("allow DescribeConfigs on it", "not known: %s", cmp.Or(t.Error, t.SettingsError)).of(name))
		default:
			if v, bad := rule(t); bad {
				list = append(list, v.of(name))
			}
		}
	}
	return append(list, ok("%s", summary))
}

func ingressRetention(f *Facts) []verdict {
	return f.ingressesRead("records are kept for longer than the application may be stopped, "+f.MaxStop.String(), func(t *Topic) (verdict, bool) {
		if !strings.Contains(t.Settings["cleanup.policy"], "delete") {
			return verdict{}, false
		}
		ms, err := strconv.ParseInt(t.Settings["retention.ms"], 10, 64)
		if kept := milliseconds(ms); err == nil && ms >= 0 && kept < f.MaxStop {
			return warning(f.alter(t.Name, "retention.ms", strconv.FormatInt(f.MaxStop.Milliseconds(), 10)),
				"records are deleted after %s, but the application may be stopped for %s: unread records are lost", kept, f.MaxStop), true
		}
		if size := t.Settings["retention.bytes"]; size != "" && size != "-1" {
			return warning(f.alter(t.Name, "retention.bytes", "-1"), "retention.bytes=%s: a large backlog is deleted, even after a short stop", size), true
		}
		return verdict{}, false
	})
}

// compactionLag is for backlogOrder: time, where a backlog also needs the rows that later ones have replaced.
func compactionLag(f *Facts) []verdict {
	const key = "min.compaction.lag.ms"
	return f.ingressesRead("no record is compacted while the application may be stopped, "+f.MaxStop.String(), func(t *Topic) (verdict, bool) {
		compacted := strings.Contains(t.Settings["cleanup.policy"], "compact")
		ms, err := strconv.ParseInt(t.Settings[key], 10, 64)
		if err != nil {
			return unknown("", "not known: the broker does not report %s", key), compacted
		}
		return warning(f.alter(t.Name, key, strconv.FormatInt(f.MaxStop.Milliseconds(), 10)),
			"%s=%d, but the application may be stopped for %s: Kafka can delete a record that backlogOrder: time needs",
			key, ms, f.MaxStop), compacted && milliseconds(ms) < f.MaxStop
	})
}

func ingressCompaction(f *Facts) []verdict {
	if f.ByTime {
		return compactionLag(f)
	}
	return f.ingressesRead("no ingress topic is compacted", func(t *Topic) (verdict, bool) {
		policy := t.Settings["cleanup.policy"]
		return warning(f.alter(t.Name, "cleanup.policy", "delete")+", unless the functions only need the last record of each key",
			"cleanup.policy=%s: Kafka can delete an unread record when a later one has the same key", policy), strings.Contains(policy, "compact")
	})
}

func egressTopics(f *Facts) []verdict {
	if len(f.Egresses) == 0 {
		return []verdict{ok("not checked: egress topics are named by the functions; add --topic NAME to check one")}
	}
	var list []verdict
	for _, name := range f.Egresses {
		t := f.Topics[name]
		switch {
		case t == nil || t.Error != "":
			why := "not known"
			if t != nil {
				why = t.Error
			}
			list = append(list, unknown("allow Describe on it", "%s", why).of(name))
		case !t.Exists:
			list = append(list, warning("create it with statefun-kafka topics --create --topic "+name,
				"does not exist: function calls that write to it fail, and onFailure of the endpoint applies").of(name))
		case slices.Contains(strings.Split(t.Settings["cleanup.policy"], ","), "compact"):
			list = append(list, ok("compacted, so its records need a key").of(name))
		}
	}
	return append(list, ok("%s", wording.Count(len(f.Egresses), "topic exists", "topics exist")))
}

package doctor

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// runsTopic is never broken, because workers go on without the topic. A module does not say which functions are workflows, so a topic that
// cannot be had is no warning either.
func runsTopic(f *Facts) []verdict {
	const missed = "if the application has workflows, their runs leave no history, and workflows list finds only the last ones of each id"
	const create = "allow Create on it, or create it with statefun-kafka topics --create --workflows"
	t := f.Runs
	switch {
	case t == nil:
		return []verdict{ok("only workflows need a topic of runs")}
	case strings.Contains(t.Error, "AUTHORIZATION"):
		return []verdict{unknown(f.allow("topic", t.Name, "Create", "Read", "Write", "Describe"), "this user may not describe it: %s", missed).of(t.Name)}
	case t.Error != "":
		return []verdict{unknown("", "not known: %s", t.Error).of(t.Name)}
	case f.usesTopic(t.Name) || t.Exists && t.Partitions != 1:
		return []verdict{unknown("leave this name to a topic of the workers, with one partition", "seems to serve another purpose: %s", missed).of(t.Name)}
	case !t.Exists && f.ClusterOperations.Known && !f.ClusterOperations.may(kmsg.ACLOperationCreate):
		return []verdict{unknown(create, "does not exist, and this user may not create topics everywhere: without it, %s", missed).of(t.Name)}
	case !t.Exists:
		return []verdict{ok("does not exist yet: a worker that may create it does so when the first run of a workflow ends").of(t.Name)}
	case !t.Operations.Known:
		return []verdict{unknown(asWorker, "the broker does not report the rights").of(t.Name)}
	}
	list := optionalReplicas(f, t, "runs are left out of the history")
	if lacks := t.Operations.lacks(kmsg.ACLOperationRead, kmsg.ACLOperationWrite); len(lacks) > 0 {
		list = append(list, warning(f.allow("topic", t.Name, lacks...), "lacks %s: %s", strings.Join(lacks, ", "), missed).of(t.Name))
	}
	if len(list) == 0 {
		list = append(list, ok("has its replicas, and this user may read and write it").of(t.Name))
	}
	return list
}

// usesTopic reports whether the module names a topic.
func (f *Facts) usesTopic(name string) bool {
	return name == f.DeadLetter || slices.Contains(f.Ingresses, name) || slices.Contains(f.Egresses, name)
}

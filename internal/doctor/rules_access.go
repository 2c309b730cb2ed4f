package doctor

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// may tells whether an operation is allowed.
func (o Operations) may(operation kmsg.ACLOperation) bool { return o.Bits>>uint(operation)&1 == 1 }

// lacks names the operations that are not allowed.
func (o Operations) lacks(wanted ...kmsg.ACLOperation) (names []string) {
	for _, w := range wanted {
		if !o.may(w) {
			names = append(names, operationNames[w])
		}
	}
	return names
}

var operationNames = map[kmsg.ACLOperation]string{
	kmsg.ACLOperationRead: "Read", kmsg.ACLOperationWrite: "Write", kmsg.ACLOperationCreate: "Create", kmsg.ACLOperationDelete: "Delete",
	kmsg.ACLOperationDescribe: "Describe", kmsg.ACLOperationDescribeConfigs: "DescribeConfigs",
}

// everything tells whether the cluster keeps nothing from the user: there is no authorizer, or it is a superuser.
func everything(f *Facts) bool {
	return f.ClusterOperations.Known && len(f.ClusterOperations.lacks(
		kmsg.ACLOperationCreate, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs)) == 0 &&
		f.ClusterOperations.may(kmsg.ACLOperationClusterAction) && f.ClusterOperations.may(kmsg.ACLOperationAlter)
}

const asWorker = "run this as the user of the workers"

func topicAccess(f *Facts) []verdict {
	const read, write, describe, configs = kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs
	wanted := map[string][]kmsg.ACLOperation{}
	var names []string
	want := func(name string, operations ...kmsg.ACLOperation) {
		if _, is := wanted[name]; !is {
			names = append(names, name)
		}
		wanted[name] = append(wanted[name], operations...)
	}
	want(f.Mailbox, read, write, describe, configs, kmsg.ACLOperationDelete)
	want(f.Changelog, read, write, describe, configs)
	want(f.DeadLetter, write, describe, configs)
	for _, name := range f.Ingresses {
		want(name, read, describe, configs)
	}
	for _, name := range f.Egresses {
		want(name, write, describe)
	}
	var list []verdict
	told := 0
	for _, name := range names {
		t := f.Topics[name]
		switch {
		case t == nil:
			continue
		case strings.Contains(t.Error, "AUTHORIZATION"):
			list = append(list, broken(f.allow("topic", name, "Describe"), "this user may not even describe it: %s", t.Error).of(name))
		case !t.Exists && f.ClusterOperations.Known && !f.ClusterOperations.may(kmsg.ACLOperationCreate):
			list = append(list, unknown("allow Create on it, or create it with statefun-kafka topics --create",
				"does not exist, and this user may not create topics everywhere").of(name))
		case !t.Exists:
			continue
		case !t.Operations.Known:
			list = append(list, unknown(asWorker, "the broker does not report the rights").of(name))
		default:
			told++
			if lacks := t.Operations.lacks(wanted[name]...); len(lacks) > 0 {
				list = append(list, broken(f.allow("topic", name, lacks...), "lacks %s", strings.Join(lacks, ", ")).of(name))
			}
		}
	}
	list = append(list, operatorAccess(f)...)
	return append(list, ok("this user has the rights that workers need on %s", wording.Count(told, "existing topic", "existing topics")))
}

// operatorAccess is about rights that workers need for what operators ask of them. Records are processed without these.
func operatorAccess(f *Facts) (list []verdict) {
	if t := f.Topics[f.DeadLetter]; t != nil && t.Exists && t.Operations.Known && !t.Operations.may(kmsg.ACLOperationRead) {
		list = append(list, warning(f.allow("topic", t.Name, "Read"), "lacks Read: workers cannot list, replay or drop dead letters").of(t.Name))
	}
	const refused = "workers refuse what operators change, as with retry, skip and pause"
	switch t := f.Audit; {
	case t == nil:
	case strings.Contains(t.Error, "AUTHORIZATION"):
		list = append(list, warning(f.allow("topic", t.Name, "Read", "Write", "Describe"), "this user may not describe it (%s): %s", t.Error, refused).of(t.Name))
	case !t.Exists && t.Error == "" && f.ClusterOperations.Known && !f.ClusterOperations.may(kmsg.ACLOperationCreate):
		list = append(list, unknown("allow Create on it, or create it with statefun-kafka topics --create",
			"does not exist, and this user may not create topics everywhere: without it %s", refused).of(t.Name))
	case t.Exists && t.Operations.Known:
		if lacks := t.Operations.lacks(kmsg.ACLOperationRead, kmsg.ACLOperationWrite); len(lacks) > 0 {
			list = append(list, warning(f.allow("topic", t.Name, lacks...), "lacks %s: %s", strings.Join(lacks, ", "), refused).of(t.Name))
		}
	}
	return list
}

// allow is the command that gives rights.
func (f *Facts) allow(kind, name string, operations ...string) string {
	text := fmt.Sprintf("kafka-acls.sh --bootstrap-server %s --add --allow-principal User:…", f.Addresses)
	for _, o := range operations {
		text += " --operation " + o
	}
	return text + " --" + kind + " " + name
}

func groupAccess(f *Facts) []verdict {
	g := &f.Group
	switch {
	case strings.Contains(g.Error, "AUTHORIZATION"):
		return []verdict{broken(f.allow("group", f.Application, "Read"), "this user may not even describe the group: %s", g.Error)}
	case everything(f):
		return []verdict{ok("this user may do everything on this cluster")}
	case !g.Asked || !g.Operations.Known:
		return []verdict{unknown(asWorker, "the broker does not report the rights on group %s", f.Application)}
	}
	if lacks := g.Operations.lacks(kmsg.ACLOperationRead, kmsg.ACLOperationDescribe); len(lacks) > 0 {
		return []verdict{broken(f.allow("group", f.Application, lacks...), "lacks %s on group %s", strings.Join(lacks, ", "), f.Application)}
	}
	return []verdict{ok("this user may join group %s", f.Application)}
}

func transactionalAccess(f *Facts) []verdict {
	prefix := f.Application + "-"
	switch {
	case f.Transactions.DescribeRight == "no":
		return []verdict{broken(f.allow("transactional-id", prefix+" --resource-pattern-type prefixed", "Write", "Describe"),
			"this user may not even describe transactional ids that begin with %s", prefix)}
	case everything(f):
		return []verdict{ok("this user may do everything on this cluster")}
	case f.Transactions.DescribeRight == "yes":
		return []verdict{unknown(f.allow("transactional-id", prefix+" --resource-pattern-type prefixed", "Write", "Describe")+
			"; if the right to write is missing, a worker says so when it starts",
			"this user may describe transactional ids that begin with %s; only a write would show whether it may use them", prefix)}
	}
	return []verdict{unknown(asWorker, "this cluster has had no transaction yet, and the check would create the topic for them")}
}

func takeoverAccess(f *Facts) []verdict {
	var list []verdict
	asked := 0
	for _, name := range append([]string{f.Mailbox, f.Changelog}, f.Ingresses...) {
		t := f.Topics[name]
		switch {
		case t == nil || !t.Exists:
			continue
		case strings.Contains(t.ProducersError, "AUTHORIZATION"):
			list = append(list, broken(f.allow("topic", name, "Read"), "this user may not describe its producers: %s", t.ProducersError).of(name))
		case t.ProducersError != "":
			list = append(list, unknown("", "its producers could not be described: %s", t.ProducersError).of(name))
		default:
			asked++
		}
	}
	switch {
	case strings.Contains(f.Transactions.ListError, "AUTHORIZATION"):
		list = append(list, broken(f.allow("transactional-id", f.Application+"- --resource-pattern-type prefixed", "Describe"),
			"this user may not list transactions: %s", f.Transactions.ListError))
	case f.Transactions.ListError != "":
		list = append(list, unknown("", "transactions could not be listed: %s", f.Transactions.ListError))
	}
	return append(list, ok("this user may list transactions and describe the producers of %s, as workers do when they take over partitions",
		wording.Count(asked, "topic", "topics")))
}

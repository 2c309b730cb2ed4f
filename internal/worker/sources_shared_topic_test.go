package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/takeover"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// readBy is moduleText with an ingress test/NAME for each name, in this order. All read topic "in", each for the function
// of its own name.
func readBy(names ...string) string {
	at, end := strings.Index(moduleText, "---\nkind: io.statefun.kafka.v1/ingress"), strings.Index(moduleText, "---\nkind: io.statefun.kafka.v1/egress")
	text := moduleText[:at]
	for _, name := range names {
		text += strings.NewReplacer("test/in", "test/"+name, "test/f", "test/"+name).Replace(moduleText[at:end])
	}
	return text + moduleText[end:]
}

// report writes each message to out under the name of the function.
func report(_ context.Context, call *callOf, r *reply) error {
	for _, a := range call.arguments {
		r.egress("test/out", "out", call.target.Type.Name, string(a))
	}
	return nil
}

// reported waits until a function has reported as many values as given and checks that they are these, each once.
func (l *lab) reported(function string, values []string) {
	l.t.Helper()
	l.reaches(len(values), "the values of "+function+" are", func() int { return len(l.outputs()[function]) })
	got, want := slices.Sorted(slices.Values(l.outputs()[function])), slices.Sorted(slices.Values(values))
	if !slices.Equal(got, want) {
		l.t.Errorf("%s has got %v, want %v", function, got, want)
	}
}

// sendAll writes n records to each of two partitions, each for an address of its own.
func (l *lab) sendAll(name string, n int) (values []string) {
	l.t.Helper()
	for p := range int32(2) {
		for i := range n {
			value := fmt.Sprint(name, p, "-", i)
			l.put("in", p, idIn(p, 2, i), value)
			values = append(values, value)
		}
	}
	return values
}

// forgetOwners takes out of the changelog what versions without shared topics do not write.
func (l *lab) forgetOwners() {
	l.t.Helper()
	for p := range int32(2) {
		key := takeover.OwnerKey("in", p)
		if l.rows()[rowKey{p, string(key)}] == nil {
			l.t.Fatal("there is no owner row")
		}
		if err := l.manual.ProduceSync(l.t.Context(), &kgo.Record{Topic: "app-changelog", Partition: p, Key: key}).FirstErr(); err != nil {
			l.t.Fatal(err)
		}
	}
}

// The ingresses of a topic change while the worker is down. It was killed in the middle of reading: the first record of each
// partition is not done, the others are. Each ingress gets every record once, from its own start.
func TestIngressesOfATopicKeepTheirPositionsWhenTheModuleChanges(t *testing.T) {
	t.Parallel()
	for name, modules := range map[string][][]string{
		"one more behind":            {{"a"}, {"a", "b"}},
		"one more before":            {{"a"}, {"b", "a"}},
		"the first goes":             {{"a", "b"}, {"b"}},
		"the first goes, comes back": {{"a", "b"}, {"b"}, {"a", "b"}},
		"the last goes, comes back":  {{"a", "b"}, {"a"}, {"b", "a"}},
		"two are swapped":            {{"a", "b"}, {"b", "a"}},
		"three go round":             {{"a", "b", "c"}, {"c", "a", "b"}, {"b", "c", "a"}},
		"one is renamed":             {{"a"}, {"z"}},
	} {
		for _, way := range []string{"disk kept", "disk lost", "no owner rows"} {
			if way == "no owner rows" && (name == "one more before" || len(modules) > 2) {
				continue // nothing tells then, see below
			}
			virtual.Subtest(t, name+", "+way, func(t *testing.T) {
				l := newLab(t, setting{module: readBy(modules[0]...)}, nil)
				var all []string
				for i, readers := range modules {
					l.module = loadModule(t, readBy(readers...))
					g := newGate(idIn(0, 2, 0), idIn(1, 2, 0))
					l.become(g.behind(report))
					l.up()
					batch := l.sendAll(fmt.Sprint("batch", i), 3)
					all = append(all, batch...)
					l.until("all but the first are done", func() bool { return l.heldBack(readers, batch) })
					l.become(report)
					if i < len(modules)-1 || way != "disk lost" {
						l.kill()
					} else {
						l.killAndWipe()
					}
					if way == "no owner rows" && i == 0 {
						l.forgetOwners()
					}
				}
				last := modules[len(modules)-1]
				l.up()
				all = append(all, l.sendAll("last", 2)...)
				for _, reader := range last {
					if name == "one is renamed" { // it goes on for the other
						l.reported("z", slices.DeleteFunc(slices.Clone(all), func(v string) bool { return slices.Contains(l.outputs()["a"], v) }))
						continue
					}
					l.reported(reader, all)
				}
			})
		}
	}
}

// heldBack tells whether all ingresses have done what of a batch is not held.
func (l *lab) heldBack(readers, batch []string) bool {
	out := l.outputs()
	for _, reader := range readers {
		for _, value := range batch {
			if !strings.HasSuffix(value, "-0") && !slices.Contains(out[reader], value) {
				return false
			}
		}
	}
	return true
}

// What an earlier version has read goes to the first ingress that has no position of its own, and the log says so.
func TestTheFirstIngressTakesOverWhatAnEarlierVersionHasRead(t *testing.T) {
	virtual.Test(t, testTheFirstIngressTakesOverWhatAnEarlierVersionHasRead)
}

func testTheFirstIngressTakesOverWhatAnEarlierVersionHasRead(t *testing.T) {
	l := newLab(t, setting{module: readBy("a")}, report)
	l.up()
	before := l.sendAll("before", 2)
	l.reported("a", before)
	l.kill()
	l.forgetOwners()
	l.module = loadModule(t, readBy("b", "a"))
	l.up()
	after := l.sendAll("after", 2)
	l.reported("b", after)
	l.reported("a", slices.Concat(before, before, after))
	l.says("several ingresses now read this topic", "goes_on=test/b", "begin=[test/a]")
}

// During a rolling restart partitions go to a worker with the new module and back to one with the old one.
func TestIngressesKeepTheirPositionsWhileWorkersHaveDifferentModules(t *testing.T) {
	virtual.Test(t, testIngressesKeepTheirPositionsWhileWorkersHaveDifferentModules)
}

func testIngressesKeepTheirPositionsWhileWorkersHaveDifferentModules(t *testing.T) {
	l := newLab(t, setting{module: readBy("a", "b")}, report)
	l.up()
	all := l.sendAll("one", 3)
	newer := l.beside("w2")
	change := newer.change
	newer.change = func(c *Config) {
		change(c)
		c.Module = loadModule(t, readBy("c", "b"))
	}
	newer.start()
	l.until("each has a partition", func() bool { return l.owns(0) && newer.owns(1) || l.owns(1) && newer.owns(0) })
	all = append(all, l.sendAll("two", 3)...)
	l.reported("b", all)
	if err := newer.stop(); err != nil {
		t.Fatal(err)
	}
	l.until("the old one has both", func() bool { return l.owns(0, 1) })
	all = append(all, l.sendAll("three", 3)...)
	l.reported("b", all)
}

// An operator moves the group's offset, which is that of the first ingress, and the module gets another first one.
func TestAChangedOffsetIsThatOfTheIngressThatWasTheFirst(t *testing.T) {
	virtual.Test(t, testAChangedOffsetIsThatOfTheIngressThatWasTheFirst)
}

func testAChangedOffsetIsThatOfTheIngressThatWasTheFirst(t *testing.T) {
	l := newLab(t, setting{partitions: 1, module: readBy("a", "b")}, report)
	l.up()
	for _, value := range []string{"r0", "r1", "r2"} {
		l.put("in", 0, "K", value)
	}
	all := []string{"r0", "r1", "r2"}
	l.reported("a", all)
	l.reported("b", all)
	if err := l.stop(); err != nil {
		t.Fatal(err)
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset("in", 0, 1, -1)
	if err := l.admin.CommitAllOffsets(t.Context(), "app", offsets); err != nil {
		t.Fatal(err)
	}
	l.module = loadModule(t, readBy("b", "a"))
	l.refused("topic in partition 0", "offset 1", "at 3", "--accept-offset-reset")
	l.change = func(c *Config) { c.AcceptOffsetReset = true }
	l.up()
	l.reported("a", append([]string{"r1", "r2"}, all...))
	l.put("in", 0, "K", "r3")
	l.reported("a", append([]string{"r1", "r2", "r3"}, all...))
	l.reported("b", append([]string{"r3"}, all...))
}

// What a topic has lost before a later ingress has read it is an error as for the first one.
func TestALaterIngressBelowTheLogIsRefusedOrAccepted(t *testing.T) {
	virtual.Test(t, testALaterIngressBelowTheLogIsRefusedOrAccepted)
}

func testALaterIngressBelowTheLogIsRefusedOrAccepted(t *testing.T) {
	l := newLab(t, setting{partitions: 1, module: readBy("a", "b")}, report)
	l.up()
	l.put("in", 0, "K", "r0")
	l.reported("b", []string{"r0"})
	if err := l.stop(); err != nil {
		t.Fatal(err)
	}
	l.module = loadModule(t, readBy("a"))
	l.up()
	l.put("in", 0, "K", "r1")
	l.put("in", 0, "K", "r2")
	l.reported("a", []string{"r0", "r1", "r2"})
	if err := l.stop(); err != nil {
		t.Fatal(err)
	}
	if err := l.cluster.DeleteRecords("in", 0, 2); err != nil {
		t.Fatal(err)
	}
	l.module = loadModule(t, readBy("a", "b"))
	l.refused("topic test/b:in partition 0", "begins at offset 2", "1 offsets", "--accept-offset-reset")
	l.change = func(c *Config) { c.AcceptOffsetReset = true }
	l.up()
	l.reported("b", []string{"r0", "r2"})
}

// A shared topic grows under a running worker: all its ingresses read the new partition from its first record on, and after
// a swap too.
func TestAllIngressesReadNewPartitions(t *testing.T) {
	virtual.Test(t, testAllIngressesReadNewPartitions)
}

func testAllIngressesReadNewPartitions(t *testing.T) {
	latest := func(names ...string) string {
		return strings.ReplaceAll(readBy(names...), "{type: earliest}", "{type: latest}")
	}
	l := newLab(t, setting{partitions: 1, module: latest("a", "b")}, report)
	l.change = looking
	l.up()
	l.growTo("in", 2)
	l.put("in", 1, "K", "r0")
	l.reported("a", []string{"r0"})
	l.reported("b", []string{"r0"})
	l.kill()
	l.growTo("in", 3)
	l.put("in", 2, "K", "r1")
	l.module = loadModule(t, latest("b", "a"))
	l.up()
	l.reported("a", []string{"r0", "r1"})
	l.reported("b", []string{"r0", "r1"})
}

// A record that no ingress can read is a dead letter for each of them, and counted for each.
func TestEachIngressOfATopicHasItsDeadLetters(t *testing.T) {
	virtual.Test(t, testEachIngressOfATopicHasItsDeadLetters)
}

func testEachIngressOfATopicHasItsDeadLetters(t *testing.T) {
	l := newLab(t, setting{partitions: 1, module: readBy("a", "b")}, report)
	l.up()
	if err := l.manual.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Value: []byte("no key")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	l.put("in", 0, "K", "good")
	l.reported("a", []string{"good"})
	l.reported("b", []string{"good"})
	l.until("there are two", func() bool { return len(l.read("app-dead-letter")) == 2 })
	for _, topic := range []string{"in", "test/b:in"} {
		if n := l.metric("statefun_worker_records_total", "topic", topic); n != 2 {
			t.Errorf("%v records of %s are counted", n, topic)
		}
	}
}

// The start of a new first ingress fails after the positions were renamed for it. With the old module all is as it was.
func TestPositionsAreRenamedBackAfterAStartThatFailed(t *testing.T) {
	virtual.Test(t, testPositionsAreRenamedBackAfterAStartThatFailed)
}

func testPositionsAreRenamedBackAfterAStartThatFailed(t *testing.T) {
	l := newLab(t, setting{module: readBy("a")}, report)
	l.up()
	all := l.sendAll("one", 2)
	l.reported("a", all)
	l.kill()
	l.deny("secret")
	l.module = loadModule(t, strings.NewReplacer("consumerGroupId: app", "consumerGroupId: secret", "{type: earliest}", "{type: group-offsets}").Replace(readBy("b", "a")))
	l.refused("ingress test/b", "Describe on group secret")
	if l.rows()[rowKey{0, string(state.ProgressKey("in", 0))}] != nil {
		t.Fatal("the position was not renamed")
	}
	l.module = loadModule(t, readBy("a"))
	l.up()
	l.reported("a", append(all, l.sendAll("two", 2)...))
}

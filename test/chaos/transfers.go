package main

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/load"
	"github.com/statefun-kafka/statefun-kafka/test/harness/mapops"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/proxy"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

const (
	// moreStates are added to those of a run, so that a command still reads or writes when a broker goes away.
	moreStates = 20_000
	// troubledAttempts is how many attempts of a command have trouble: later ones show that it ends once the brokers are well.
	troubledAttempts = 1
	// otherPartitions is how many partitions an application gets that had others.
	otherPartitions = 5
)

// transfer moves the states of an application that has stopped in each way that an operator has, while brokers restart and their
// answers are late. A command may fail then, and is run again. When it says that it is done, every row must be there.
type transfer struct {
	run    *run
	random *rand.Rand
	states map[string]bool // what there is, as lines of an export

	compared int
	exported bool // an export has had its trouble
}

// transferStates is the last part of a run that has it. audited is how many addresses have states by then,
// and entries how many entries their maps have.
func (r *run) transferStates(ctx context.Context, audited, entries int) (compared int, err error) {
	t := transfer{run: r, random: rand.New(rand.NewPCG(r.plan.Seed, 0x7a4f5))}
	more := t.file("more.jsonl.gz")
	if err := writeStates(more, moreStates); err != nil {
		return 0, err
	}
	if _, err := t.attempt(ctx, false, r.id, "state", "import", more); err != nil {
		return 0, fmt.Errorf("add states to the application: %w", err)
	}
	before := t.file("before.jsonl")
	if _, err := t.attempt(ctx, false, r.id, "state", "export", before); err != nil {
		return 0, fmt.Errorf("export the states while all is well: %w", err)
	}
	if t.states, err = readStates(before); err != nil {
		return 0, err
	}
	if len(t.states) < audited+moreStates {
		r.violate("transfer", "an export has %d states, there are %d addresses that have some", len(t.states), audited+moreStates)
	}
	if n := t.entries(); n != entries {
		r.violate("transfer", "an export has %d lines of maps, which have %d entries", n, entries)
	}
	backup, copied, imported := t.file("transfer.backup.gz"), r.id+"-copied", r.id+"-imported"
	module := t.file("imported.yaml") // without one, an import creates no topics
	if err := os.WriteFile(module, []byte(r.moduleText(imported, true)), 0o644); err != nil {
		return 0, fmt.Errorf("write the module of %s: %w", imported, err)
	}
	for _, do := range []func() bool{
		func() bool { return t.same(ctx, r.id) },
		func() bool { return t.insist(ctx, r.id, "backup", backup) },
		func() bool {
			return t.insist(ctx, copied, "restore", backup, "--partitions", fmt.Sprint(otherPartitions))
		},
		func() bool { return t.same(ctx, copied) },
		func() bool { return t.insist(ctx, imported, "state", "import", "--module", module, before) },
		func() bool { return t.same(ctx, imported) },
		func() bool { return t.insist(ctx, r.id, "rescale", "--partitions", fmt.Sprint(otherPartitions)) },
		func() bool { return t.same(ctx, r.id) },
	} {
		if !do() {
			break
		}
	}
	return t.compared, context.Cause(ctx)
}

func (t *transfer) file(name string) string { return filepath.Join(t.run.dir, name) }

// entries counts the exported lines of the functions that have only maps.
func (t *transfer) entries() (n int) {
	for line := range t.states {
		if strings.Contains(line, `"function":"`+mapops.Namespace+"/") {
			n++
		}
	}
	return n
}

// same exports the states of an application, and compares them with those that there were.
func (t *transfer) same(ctx context.Context, application string) bool {
	path := t.file("export-" + application + ".jsonl")
	if !t.insist(ctx, application, "state", "export", path) {
		return false
	}
	t.exported = true
	there, err := readStates(path)
	if err != nil {
		t.run.fail(err)
		return false
	}
	lost, example := 0, ""
	for line := range t.states {
		if !there[line] {
			lost, example = lost+1, line
		}
	}
	if lost > 0 || len(there) != len(t.states) {
		t.run.violate("transfer", "%s has %d states, of which %d are right; want %d, for example %s", application, len(there), len(t.states)-lost, len(t.states), example)
		return false
	}
	t.compared += len(there)
	return true
}

// insist repeats a command until it says that it is done, and tells whether it did.
func (t *transfer) insist(ctx context.Context, application string, args ...string) bool {
	began, well := time.Now(), time.Time{}
	for attempt := 1; ; attempt++ {
		troubled := attempt <= troubledAttempts && (args[1] != "export" || !t.exported) // later exports only show what other commands have done
		if !troubled && well.IsZero() {
			well = time.Now()
		}
		out, err := t.attempt(ctx, troubled, application, args...)
		if err == nil {
			t.run.progress()
			t.run.note("%s of %s took %v and %d attempts: %s", args[0], application, time.Since(began).Round(time.Millisecond), attempt, out)
			return true
		}
		t.run.note("%s of %s: %v", args[0], application, err)
		if !well.IsZero() && time.Since(well) > hangLimit {
			t.run.violate("transfer", "%s of %s did not succeed within %v of well brokers: %v", args[0], application, hangLimit, err)
			return false
		}
		if !process.Pause(ctx, 200*time.Millisecond) {
			return false
		}
	}
}

// attempt runs a command once. With trouble a broker goes away meanwhile, answers with records are late or broken off, and the
// command itself may be killed.
func (t *transfer) attempt(ctx context.Context, troubled bool, application string, args ...string) (string, error) {
	c, proxies := t.run.cluster, t.run.cluster.operatorProxies
	args = append(args, "--application-id", application, "--brokers", proxies.addr())
	cmd := exec.CommandContext(ctx, t.run.command, args...)
	killed := make(chan struct{})
	running, ended := context.WithCancel(ctx)
	if !troubled {
		proxies.deliver(kmsg.Fetch, proxy.Delivery{})
		close(killed)
	} else {
		d := t.lateness()
		proxies.deliver(kmsg.Fetch, d)
		restart, pause, brokers := t.between(0, time.Second), t.between(0, time.Second), c.brokers.Brokers()
		id, end := brokers[t.random.IntN(len(brokers))].ID(), []func(*realkafka.Broker) error{(*realkafka.Broker).Kill, (*realkafka.Broker).End}[t.random.IntN(2)]
		t.run.note("%s of %s: broker %d goes away after %v, and answers come with %+v", args[0], application, id, restart.Round(time.Millisecond), d)
		go func() {
			defer close(killed)
			c.away.Lock()
			defer c.away.Unlock()
			if process.Pause(running, restart) { // a restart behind the command would prove nothing
				t.run.check(c.without(ctx, id, end, func() { process.Pause(ctx, pause) }))
			}
		}()
	}
	if troubled && t.random.IntN(3) == 0 {
		limited, cancel := context.WithTimeout(ctx, t.between(500*time.Millisecond, 4*time.Second)) // and then it is killed
		defer cancel()
		cmd = exec.CommandContext(limited, t.run.command, args...)
	}
	out, err := cmd.CombinedOutput()
	ended()
	<-killed
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return string(out), nil
}

// lateness is one way in which records reach a client late.
func (t *transfer) lateness() proxy.Delivery {
	return []proxy.Delivery{
		{Delay: 4 * time.Second, Times: 2},
		{Cut: true, Times: 3},
		{Rate: 1 << 20},
		{Quota: 4 * time.Second, Times: 2},
	}[t.random.IntN(4)]
}

func (t *transfer) between(low, high time.Duration) time.Duration {
	return low + time.Duration(t.random.Int64N(int64(high-low)))
}

// writeStates makes a file of states that state import takes.
func writeStates(path string, n int) error {
	file, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("make a file of states: %w", err)
	}
	defer file.Close()
	zipped := gzip.NewWriter(file)
	buffered := bufio.NewWriter(zipped)
	for i := range n {
		fmt.Fprintf(buffered, `{"function":%q,"id":"more-%d","state":"text","type":"io.statefun.types/string","value":"state number %d"}`+"\n", load.Namespace+"/more", i, i)
	}
	if err := cmp.Or(buffered.Flush(), zipped.Close(), file.Close()); err != nil {
		return fmt.Errorf("write a file of states: %w", err)
	}
	return nil
}

// readStates reads the lines of an export. The first one is about the export itself.
func readStates(path string) (map[string]bool, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open an export: %w", err)
	}
	defer file.Close()
	states, lines := map[string]bool{}, bufio.NewReader(file)
	for first := true; ; first = false {
		line, err := lines.ReadString('\n')
		switch {
		case err == io.EOF && line == "":
			return states, nil
		case err != nil:
			return nil, fmt.Errorf("read the export %s: %w", path, err)
		case first && !strings.HasPrefix(line, `{"export"`):
			return nil, fmt.Errorf("the export %s begins with %q", path, line)
		case !first:
			states[line] = true
		}
	}
}

package conformance

import (
	"flag"
	"fmt"
	"io"
	"log"
	"os"

	"path/filepath"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

var programFlag = flag.String("program", "", "run this statefun-kafka; default: build it")

func TestMain(m *testing.M) {
	process.AtOnce(16)
	log.SetOutput(io.Discard) // the SDK logs every registration
	code := m.Run()
	if builtIn != "" {
		_ = os.RemoveAll(builtIn)
	}
	os.Exit(code)
}

// builtIn is the folder of the program, when it was built here.
var builtIn string

// program is the path of the program, which is built when none is given.
var program = sync.OnceValues(func() (path string, err error) {
	if *programFlag != "" {
		return *programFlag, nil
	}
	if builtIn, err = os.MkdirTemp("", "statefun-conformance-program-"); err != nil {
		return "", fmt.Errorf("make a folder for the program: %w", err)
	}
	path = filepath.Join(builtIn, "statefun-kafka")
	return path, buildSharing(path)
})

// TestConformance runs every case, with functions that speak plain StateFun.
func TestConformance(t *testing.T) { conform(t, embedded, false, sections()) }

// TestOnKafka runs every case again, on Kafka and with functions that take shared requests.
func TestOnKafka(t *testing.T) { conform(t, realkafka.Version4, true, sections()) }

// conform runs cases on a broker.
func conform(t *testing.T, broker string, shares bool, sections []section) {
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	path, err := program()
	if err != nil {
		t.Fatal(err)
	}
	var cases []Case
	for _, s := range sections {
		cases = append(cases, s.cases...)
	}
	b, err := newBench(path, broker)
	b.shares = shares
	t.Cleanup(b.close)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() && b.common != nil && b.common.child != nil {
			t.Logf("end of the log of the common worker:\n%s", b.common.tail())
		}
	})
	t.Cleanup(func() { // when all cases have ended
		if shares && int(b.ran.Load()) == len(cases) && !t.Failed() {
			b.checkSharing(t)
		}
	})
	for _, s := range sections {
		t.Run(s.letter, func(t *testing.T) {
			if s.letter != "X" { // its cases are much work, so they go first and by themselves
				t.Parallel()
			}
			for i := range s.cases {
				t.Run(s.cases[i].ID, func(t *testing.T) { b.run(t, &s.cases[i], cases) })
			}
		})
	}
}

// run gives a case its lab and runs it.
func (b *bench) run(t *testing.T, c *Case, cases []Case) {
	t.Parallel()
	b.ran.Add(1)
	if c.Run == nil {
		return // shown by another suite alone
	}
	ns := c.namespace()
	l := &lab{T: t, bench: b, c: c, ns: ns, functions: b.host.of(ns)}
	l.shares.Store(b.shares && !c.Plain)
	// Not before: Kafka takes half a minute over the topics of all cases at once, and gives no transactions meanwhile.
	topics := []string{c.out()}
	if c.Alone {
		topics = append(topics, c.in())
	}
	if err := b.createTopics(topics...); err != nil {
		t.Fatal(err)
	}
	b.out.client.ForceMetadataRefresh() // so that it sees the first record at once
	if !c.Alone {
		w, err := b.startCommon(cases)
		if err != nil {
			t.Fatal(err)
		}
		l.worker = w
	}
	t.Cleanup(func() {
		if t.Failed() && c.Alone && l.worker != nil && l.worker.child != nil {
			t.Logf("end of the log of the worker:\n%s", l.worker.tail())
		}
		if t.Failed() {
			t.Logf("%s shows: %s", c.ID, c.Shows)
		}
	})
	c.Run(l)
}

package lint

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// opener is a way to open a client, and the packages that may.
type opener struct {
	path  string
	names []string
	by    []string
	why   string
}

var openers = []opener{
	{"github.com/twmb/franz-go/pkg/kgo", []string{"NewClient", "NewGroupTransactSession"}, []string{"internal/kafka", "internal/kafka/broker"},
		"clients are opened by kafka.Settings, which knows security and time-outs"},
	{"net/http", []string{"Client", "Transport", "DefaultClient", "DefaultTransport", "Get", "Head", "Post", "PostForm"},
		[]string{
			"invoker", "internal/kafka", "internal/kafka/registry", "internal/admin/adminapi", "internal/admin/client", "internal/traces", "internal/worker/httpout",
			"internal/login", "sf/worker", "sf", "sf/internal/webclient", "sf/workflow",
		},
		"only invoker calls out over HTTP, httpout for functions, login and kafka for tokens, adminapi to other workers, " +
			"client to adminapi, registry to a schema registry, dev to a rebuilt program, the client of sf to an ingress, and traces to a collector"},
	{"net", []string{"Dial", "DialTimeout", "DialTCP", "DialUnix", "Dialer"},
		[]string{
			"invoker", "internal/kafka", "internal/admin", "internal/admin/adminapi", "internal/admin/client", "internal/cli", "internal/doctor",
			"internal/worker/httpout", "internal/kafka/broker", "internal/kafka/dial",
		},
		"connections are opened by invoker, httpout, kafka, admin, adminapi and its client, and by the broker to itself; " +
			"doctor and the command line only look whether they could be"},
	{"crypto/tls", []string{"Dial", "DialWithDialer", "Dialer"}, []string{"invoker", "internal/kafka", "internal/admin/adminapi", "internal/doctor"},
		"connections are opened by invoker, kafka and adminapi; doctor only looks whether they could be"},
}

// clients checks who opens clients and connections.
func clients(t *tree) []Problem {
	var problems []Problem
	t.each(isEngine, func(p *pkg, f *file, n ast.Node) {
		path, name := f.selected(n)
		for _, o := range openers {
			if o.path == path && slices.Contains(o.names, name) && !slices.Contains(o.by, p.dir) {
				problems = append(problems, Problem{File: f.name, Line: t.line(n.Pos()),
					Text: fmt.Sprintf("%s.%s is for %s only: %s", path, name, list(o.by), o.why)})
			}
		}
	})
	return problems
}

// clockNames are the functions of package time that read or wait on the clock.
var clockNames = []string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "Sleep"}

// impure are the imports that would let the outside into task.
var impure = []string{"os", "net", "io", "sync", "math/rand", "crypto/rand", "context", "syscall"}

// pureTask keeps task and the packages below it a state machine: what it decides depends on what it is given, and on nothing else.
func pureTask(t *tree) []Problem {
	var problems []Problem
	keep := func(p *pkg, f *file) bool { return within(p.dir, "internal/task") && !f.test }
	t.each(keep, func(_ *pkg, f *file, n ast.Node) {
		report := func(what string) {
			problems = append(problems, Problem{File: f.name, Line: t.line(n.Pos()),
				Text: "task may not use " + what + ": it decides from its arguments alone"})
		}
		switch n := n.(type) {
		case *ast.GoStmt:
			report("goroutines")
		case *ast.ChanType:
			report("channels")
		case *ast.ImportSpec:
			target := strings.Trim(n.Path.Value, `"`)
			if slices.ContainsFunc(impure, func(root string) bool { return within(target, root) }) {
				report(target)
			}
		case *ast.SelectorExpr:
			if path, name := f.selected(n); path == "time" && slices.Contains(clockNames, name) {
				report("time." + name)
			}
		}
	})
	return problems
}

// starts is how many places of each package start goroutines. Each of them has an answer to "who waits for it":
// write the answer beside the go statement before raising a number here.
var starts = map[string]int{
	"internal/admin":              2, // the HTTP server, and the samples for its charts
	"internal/admin/adminapi":     5, // questions to all workers, followers of their events, and whether the request is still allowed: it waits for them; a timer
	"internal/admin/capacity":     1, // closes a connection that has to give way; nobody waits for it, since it ends with the reads and writes that it stops
	"internal/kafka/broker":       2, // the retention timer, and the heartbeats for a member that joins; Close waits for both
	"internal/kafka/devregistry":  1, // the HTTP server, which Close waits for
	"internal/control/events":     1, // the timer that sums up events that are alike
	"invoker":                     3, // the pool; one for each address of a name, until a connection is made
	"internal/state":              3, // the background flush, the refill of a filter, and the timer of a deferred compaction; Close waits for each that runs
	"internal/worker/outbox":      2, // a callback, which its lane does not wait for beyond its context; the timer that says that a target is silent
	"internal/worker/httpout":     4, // what decides, an attempt of a request and its stop, for which Service.Close waits; the time-out of a step
	"internal/steps":              3, // an attempt, over HTTP or in process, which Server.Drain waits for; the timer that finds it stuck
	"internal/worker/httpin":      5, // each listener and its end, which Service.Wait waits for; timers for late answers and, until its answer, for a hop
	"internal/worker/reading":     1, // the program's routes, which may end their goroutine
	"internal/worker/deadletter":  1, // the same for a letter that is decoded again, which its request waits for
	"internal/traces":             2, // the exporter and the timer that ends its last requests; Tracer.Close waits for it
	"internal/worker":             1, // the timer that ends the clients of a worker that stops
	"internal/worker/lifecycle":   1, // what the loop starts, which Background.Wait waits for
	"internal/worker/commit":      1, // the opening of the producers, which Senders.Open waits for
	"internal/worker/heldback":    1, // the check of the audit topic, which ends with its client at the latest
	"internal/worker/operate":     1, // the timer that ends the wait of an import
	"internal/kafka/cluster":      6, // CheckLayout, askEach, hedged, search and forgetSilentCoordinators wait for theirs; the last ends with its request
	"internal/worker/calls":       3, // the goroutines of calls, which Calls.Wait waits for; the timer of a bundle; the wait for functions in process
	"statefun":                    2, // the HTTP server, which Serve waits for; the calls of a bundle, which its request waits for
	"internal/transfer/statefile": 1, // lines that are read ahead, until their context is done
	"internal/doctor":             1, // questions that are asked beside each other and waited for together
	"embedded":                    2, // the admin server and the end of appends, both of which Run waits for
	// An operation, which Close waits for, and its changes, which it waits for itself.
	"internal/admin/operations": 2,
	// The wait for a client's metadata, which ends with the client at the latest, and a timer that the flush stops. The check of markers, which
	// Sender.Ready and Sender.Close wait for.
	// The reads that look for an abort before a commit, which End waits for.
	"internal/kafka/transaction": 4,
	// The timers of a dial and of a connection, and probes with their comparison, which end with their client.
	"internal/kafka/dial": 5,
	// An attempt to get a schema, which Close waits for.
	"internal/kafka/registry": 1,
	// The calls in flight, which each step of a rehearsal waits for.
	"internal/rehearsal": 1,
	// What renews a token, which Login.Close waits for. After a reload nobody does: it ends with its fetch, which is cancelled.
	"internal/login": 1,
	// The server of dev and its watcher, which dev waits for. The wait for a rebuilt program, which its stop waits for. The wait for the
	// calls of an old version, and the input of a rebuilt program, which end with those.
	"sf/worker": 5,
	// The code of a run, which the end of its call or its eviction from the cache waits for, unless that code blocks.
	"sf/internal/runs": 1,
	// The worker that is measured.
	"internal/benchmark": 1,
	// The timer that takes a silent stream of events for broken.
	"internal/admin/client": 1,

	"internal/cli":         1, // waits for signals until the command ends
	"internal/cli/serve":   4, // the worker and its admin server, which the command waits for; the module watcher, which ends with their context; dev's input
	"internal/cli/records": 1, // reads standard input, and ends with the process
	"internal/cli/admin":   2, // the timer of the notice that a change waits; reads the user's answer, and ends with the process
}

// goroutines counts the places that start goroutines: go statements, the Go methods of groups, time.AfterFunc.
func goroutines(t *tree) []Problem {
	places := map[string][]string{}
	t.each(isEngine, func(p *pkg, f *file, n ast.Node) {
		if startsGoroutine(f, n) {
			places[p.dir] = append(places[p.dir], fmt.Sprintf("%s:%d", f.name, t.line(n.Pos())))
		}
	})
	var problems []Problem
	for _, p := range t.packages {
		if got, limit := len(places[p.dir]), starts[p.dir]; got > limit {
			problems = append(problems, Problem{File: p.dir, Text: fmt.Sprintf(
				"starts goroutines in %d places (%s), internal/lint/outside.go allows %d", got, list(places[p.dir]), limit)})
		}
	}
	return problems
}

func startsGoroutine(f *file, n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		return true
	case *ast.CallExpr:
		selector, ok := n.Fun.(*ast.SelectorExpr)
		if !ok {
			return false
		}
		path, name := f.selected(selector)
		return path == "time" && name == "AfterFunc" || path == "" && selector.Sel.Name == "Go" && len(n.Args) == 1
	}
	return false
}

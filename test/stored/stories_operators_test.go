package stored

import (
	"net/http"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

var operatorStories = []story{
	{ // Messages wait behind one that fails.
		rows: rows{task.RowPending: "third"},
		store: func(a *application) {
			a.send("stuck", "waiting", "first", "second", "third")
			a.send("stuck", "healthy", "healthy")
			a.expect("healthy", "healthy")
			a.awaitRow(a.readChangelog(), task.RowPending, "third")
		},
		goOn: func(a *application) { a.expect("waiting", "first", "second", "third") },
	},
	{ // A paused address, and a paused function.
		since: withAdmin,
		rows:  rows{task.RowAddressPause: "", task.RowFunctionPause: ""},
		store: func(a *application) {
			a.operate("pause", "plain/script/paused", "--yes")
			a.operate("pause", "--function", "plain/unused", "--yes")
			a.send("commands", "paused", "say resumed")
		},
		goOn: func(a *application) {
			a.awaitShown("addresses/plain/script/paused", `"status":"paused"`)
			a.operate("resume", "plain/script/paused", "--yes")
			a.expect("paused", "resumed")
			a.awaitShown("functions", "plain/unused", `"paused":true`)
		},
	},
	{ // The audit topic has those pauses.
		since:  withAdmin,
		lostIn: []string{"backup"},
		store:  checkAudit,
		goOn:   checkAudit,
	},
	{ // Two dead letters with the reason of their failure, of which one is dropped.
		since:  withAdmin,
		rows:   rows{task.RowLetterMark: ""},
		lostIn: []string{"backup"},
		store: func(a *application) {
			for _, id := range []string{"dropped", "replayed"} {
				a.send("stuck", id, id)
				a.awaitShown("addresses/plain/stuck/"+id, `"status":"failing"`)
				a.operate("skip", "plain/stuck/"+id, "--yes", "--abandon")
				a.awaitShown("dead-letters", `"`+id+`"`)
			}
			a.operate("drop", "--prefix", "dropped", "--yes")
		},
		goOn: func(a *application) {
			a.awaitShown("dead-letters?prefix=dropped", `"treated"`, "out of order")
			if status, answer := a.ask(http.MethodPost, "/api/v1/dead-letters/0/0/replay", "", nil); status != http.StatusConflict {
				a.t.Errorf("the dropped letter was replayed: %d %s", status, answer)
			}
			a.operate("replay", "--prefix", "replayed", "--yes")
			a.expect("replayed", "replayed")
		},
	},
	{ // The topic of recorded calls has an answered and a failed one.
		since:  withRecording,
		lostIn: []string{"backup", "rescale"},
		store: func(a *application) {
			a.send("commands", "recorded", "say on record")
			a.expect("recorded", "on record")
			checkRecorded(a)
		},
		goOn: checkRecorded,
	},
}

func checkAudit(a *application) { a.awaitPrinted([]string{"audit"}, "pause", "plain/unused") }

func checkRecorded(a *application) {
	a.awaitPrinted([]string{"calls", "plain/script/recorded", "--output=json"}, "answered", "on record")
	a.awaitPrinted([]string{"calls", "plain/stuck/waiting", "--outcome=failed", "--output=json"}, "out of order")
}

var heldBackStories = []story{
	{ // Output waits for a topic of another cluster.
		rows: rows{task.RowOutbox: "plain/abroad"},
		store: func(a *application) {
			a.send("commands", "abroad", "export tea")
			a.expect("abroad", "exported")
		},
		goOn: func(a *application) {
			if r := a.exports.AwaitRecords(a.t, 1)[0]; string(r.Value) != "tea" {
				a.t.Errorf("the other cluster has got %q, want tea", r.Value)
			}
		},
	},
	{ // Messages wait for the mailbox topic, which they need if there is a second worker.
		since: withHeldBack,
		until: lastWithHeldMail,
		rows:  rows{task.RowOutbox: "messages"},
		store: func(a *application) {
			second := a.startWorker("second", a.t.TempDir())
			wait.Until(a.t, "the second worker to run a partition", func() bool {
				running, _ := second.Metric("statefun_worker_partitions", "running")
				return running > 0
			})
			a.refuse("mailbox")
			for _, id := range someIDs("held") {
				a.send("commands", id, "count to-"+id)
			}
			a.awaitRow(a.readChangelog(), task.RowOutbox, "messages")
			must(a.t, second.Stop())
			wait.Until(a.t, "the first worker to run all partitions", func() bool {
				running, _ := a.worker.Metric("statefun_worker_partitions", "running")
				return running == partitions
			})
		},
		goOn: func(a *application) {
			for _, id := range someIDs("held") {
				a.send("commands", id, "count to-"+id)
			}
			for _, id := range someIDs("held") {
				a.expect("to-"+id, "visit 1", "visit 2")
			}
		},
	},
	{ // A dead letter waits for its topic.
		rows:  rows{task.RowOutbox: "dead-letters-without-key"},
		since: withHeldBack,
		store: func(a *application) {
			a.refuse("dead-letter")
			a.send("commands", "", "a record without a key")
			a.awaitRow(a.readChangelog(), task.RowOutbox, "dead-letters-without-key")
		},
		goOn: func(a *application) { a.awaitShown("dead-letters", `"reason":"no-key"`, `"topic":"commands"`) },
	},
}

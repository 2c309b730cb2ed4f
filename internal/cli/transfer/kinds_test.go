package transfer_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// handling says what becomes of a kind of row of the stocked application.
type handling struct {
	rows     int               // that a backup and a rescale report; 0: some, -1: none
	exported string            // in the output of state export
	shown    map[string]string // what a command or a page shows while the worker runs
	goesOn   func(s *stocked)  // checks that the rows do their work after a rescale or a restore
	exempt   string            // why some of the above are missing
}

var handlings = map[task.RowKind]handling{
	task.RowState: {rows: 8, exported: "7 states and", // the head of a map is a state too
		shown:  map[string]string{"state get t/f/kept n": "\n1\n", "/address?function=t/f&id=kept": "io.statefun.types/int"},
		goesOn: func(s *stocked) { s.shows("state get t/f/kept n", "\n1\n") }},
	task.RowExpiry: {exempt: "it is exported in the line of its state",
		shown:  map[string]string{"/address?function=t/f&id=kept": "expires in"},
		goesOn: func(s *stocked) { s.shows("/address?function=t/f&id=kept", "expires in") }},
	task.RowPending: {rows: 1, exported: "waiting messages (1)",
		shown:  map[string]string{"backlog": "t/f", "status": "1 message", "/": "1 message waits"},
		goesOn: func(s *stocked) { s.change("resume t/f/paused"); s.hears.Await(s.t, "paused wait 1") }},
	task.RowTimer: {rows: 1, exported: "delayed messages (1)",
		shown:  map[string]string{"timers t/f/timer": "reminded", "/address?function=t/f&id=timer": "reminded"},
		goesOn: func(s *stocked) { s.hears.Await(s.t, "timer reminded 2") }},
	task.RowToken: {rows: 1, shown: map[string]string{"timers t/f/timer": "reminder"},
		exempt: "it is a part of its delayed message; the tests of rescale and restore cancel messages by it"},
	task.RowProgress: {shown: map[string]string{"/workers": "in/0: 0"}, exempt: "another application reads its topics from their startupPosition"},
	task.RowIngress:  {exempt: "it only tells workers which partitions a topic has got since"},
	task.RowBarrier:  {rows: -1, exempt: "it belongs to the changelog topic that has it"},
	task.RowOutbox: {rows: 1, exported: "output records for other clusters or sinks (1)",
		shown: map[string]string{"backlog --output json": `"undeliveredRecords": 1`, "status --output json": `"undeliveredRecords": 1`, "/": "1 output of a function"},
		goesOn: func(s *stocked) {
			wait.Until(s.t, "the other cluster has the record", func() bool { return len(committed(s.t, s.far, "out")) == 1 })
		}},
	task.RowHTTPRequest: {rows: 1, exported: "open HTTP requests to services (1)",
		shown: map[string]string{
			"backlog --output json": `"openRequests": 1`, "status": "t/bank", "requests": "t/f/bank", "/": "/service?name=t%2Fbank", "/service?name=t/bank": "t/f/bank",
		},
		goesOn: func(s *stocked) { s.hears.Await(s.t, "bank answered 2") }},
	task.RowHTTPPart: {rows: 2, exempt: "it is shown and goes on with its request"},
	task.RowWebEnded: {rows: 1, exported: "kept answers and Idempotency-Keys of web clients (1)", exempt: "nothing waits, and only its client may see an answer",
		goesOn: func(s *stocked) { s.gets("t/f/kept", "count", "200 1") }},
	task.RowWebOpen: {rows: 3, exported: "open requests of web clients (3)",
		shown:  map[string]string{"backlog --output json": `"waitingClients": 1`, "status --output json": `"waitingClients": 1`, "/": "1 web client"},
		goesOn: func(s *stocked) { s.gets("t/f/open", "say nothing", "202"); s.shows("state get t/f/open n", "\n1\n") }},
	task.RowWebAnswer: {rows: 1, exported: "answers on their way to web clients (1)", exempt: "while workers run, it is an unread record of the mailbox for a moment",
		goesOn: func(s *stocked) { s.gets("t/f/mailed", "remember", "200 77") }},
	task.RowWebDelayedAnswer: {rows: 1, exported: "delayed answers to web clients (1)",
		shown:  map[string]string{"timers t/f/delayed": protocol.HTTPNamespace, "/address?function=t/f&id=delayed": protocol.HTTPNamespace},
		goesOn: func(s *stocked) { s.gets("t/f/delayed", "count later", "200 1") }},
	task.RowAddressPause: {rows: 1, exported: "pauses of addresses (1)",
		shown:  map[string]string{"status": "addresses are paused", "/addresses?status=paused": "id=paused"},
		goesOn: func(s *stocked) { s.shows("status", "addresses are paused") }},
	task.RowFunctionPause: {exported: "pauses of functions (1)",
		shown: map[string]string{"status": "t/g is paused", "/function?name=t/g": "This function is paused"},
		goesOn: func(s *stocked) {
			s.shows("status", "t/g is paused")
			s.change("resume --function t/g")
		}},
	task.RowLetterMark: {rows: 1, exported: "marks of dead letters that were replayed or dropped (1)",
		shown:  map[string]string{"dead-letters": "dropped", "/dead-letters": "dropped by"},
		goesOn: func(s *stocked) { s.shows("dead-letters", "dropped") }},
	task.RowSchedule: {rows: 1, exported: "positions of schedules (1)",
		shown: map[string]string{"status": "* * * * * in UTC", "status --output json": `"id": "t/often"`, "/": "<code>* * * * *</code> in UTC"},
		goesOn: func(s *stocked) { // a schedule that has lost its position would begin after this time
			s.hears.Await(s.t, s.stopped.Truncate(time.Minute).Add(time.Minute).UTC().Format(time.RFC3339))
		}},
	task.RowEntry: {rows: 2, exported: "1 entry of a map exported",
		shown:  map[string]string{"state get t/f/shelf books": "emma", "/address?function=t/f&id=shelf": "books"},
		goesOn: func(s *stocked) { s.shows("state get t/f/shelf books --key emma", "lent") }},
	task.RowHeldMessage: {rows: 1, exported: "messages that are held behind timers (1)", exempt: "the scenario tests of operators show it",
		goesOn: func(s *stocked) { s.hears.Await(s.t, "held late 1") }},
	task.RowNotice:    {rows: 1, exempt: "it only stands for a delayed message that is shown with its sender"},
	task.RowHeldSince: {exempt: "it only tells the next owner which timers have waited"},
	task.RowQuestion:  {rows: 1, exempt: "it only tells the next owner that a timeout waits for an answer"},
	task.RowMapMark:   {rows: 1, exempt: "it only tells the sweep of entries that nobody can read"},
}

func TestEachKindOfRowIsHandledOrExempt(t *testing.T) {
	for _, d := range task.RowKinds {
		if h := handlings[d.Kind]; h.exempt == "" && (h.exported == "" || len(h.shown) < 2 || h.goesOn == nil) {
			t.Errorf("let the stocked application have rows of the kind %s, and say in handlings how they are exported, shown and go on", d.Kind)
		}
	}
}

// counts checks that the report of a backup, a restore or a rescale has the rows of each kind.
func (s *stocked) counts(args ...string) {
	s.t.Helper()
	var report struct {
		Kinds []struct {
			Kind              task.RowKind
			Rows, WrittenRows int
		}
	}
	if err := json.Unmarshal([]byte(s.offline(append(args, "--output", "json")...)), &report); err != nil {
		s.t.Fatal(err)
	}
	written := map[task.RowKind]int{}
	for _, k := range report.Kinds {
		written[k.Kind] = min(k.Rows, k.WrittenRows)
	}
	if since, paused := written[task.RowHeldSince], written[task.RowFunctionPause]; args[0] != "backup" && since != paused {
		s.t.Errorf("%s tells %d of %d partitions since when timers have waited", args[0], since, paused)
	}
	for _, d := range task.RowKinds {
		if got, want := written[d.Kind], handlings[d.Kind].rows; want == 0 && got == 0 || want > 0 && got != want {
			s.t.Errorf("%s has %d rows of the kind %s, want %d (0: some)", args[0], got, d.Kind, want)
		}
	}
}

// goOn lets all that waits happen, and checks that nothing is left.
func (s *stocked) goOn() {
	s.t.Helper()
	s.far, s.bankPaused = clitest.StartBroker(s.t, broker.Topic{Name: "out", Partitions: 1}), false
	time.Sleep(time.Minute) // the schedule misses a time
	defer s.start()()
	time.Sleep(stockedDelay)
	for i := len(task.RowKinds) - 1; i >= 0; i-- { // a pause is looked at before the message behind it
		if h := handlings[task.RowKinds[i].Kind]; h.goesOn != nil {
			h.goesOn(s)
		}
	}
	s.shows("backlog --output json", `"total": 0`)
	clitest.Run(s.t, clitest.ExitOK, []string{"status", "--check", "--admin", s.admin}, s.user())
	if n := s.bankCalls.Load(); n != 1 {
		s.t.Errorf("the service got %d requests, want 1", n)
	}
}

func TestEachKindOfRowIsShownAndOutlastsARescale(t *testing.T) {
	virtual.Test(t, testEachKindOfRowIsShownAndOutlastsARescale)
}

func testEachKindOfRowIsShownAndOutlastsARescale(t *testing.T) {
	s := newStocked(t)
	s.stock(func() {
		waited := make(chan string, 1)
		go func() { waited <- s.post("t/f/open", "say nothing", "wait=20") }()
		for _, h := range handlings {
			for command, text := range h.shown {
				s.shows(command, text)
			}
		}
		clitest.Has(t, <-waited, "202")
	})
	s.counts("rescale", "--partitions", "3")
	s.partitions = 3
	s.goOn()
	s.offline("doctor", "--endpoints=false")
}

func TestEachKindOfRowOutlastsABackup(t *testing.T) {
	virtual.Test(t, testEachKindOfRowOutlastsABackup)
}

func testEachKindOfRowOutlastsABackup(t *testing.T) {
	s := newStocked(t)
	s.stock(func() {})
	file := filepath.Join(t.TempDir(), "app.backup")
	s.counts("backup", file)
	s.lose("app-changelog", "app-mailbox")
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"restore", file, "--dry-run", "--application-id", "app", "--brokers", s.brokers})
	clitest.Has(t, out, "HTTP egress t/bank is in no module", "that wait in the backup (1)")
	s.partitions = 5
	s.counts("restore", file)
	s.goOn()
}

func (s *stocked) lose(topics ...string) {
	s.t.Helper()
	client, err := virtual.NewClient(kgo.SeedBrokers(s.brokers))
	if err != nil {
		s.t.Fatal(err)
	}
	defer client.Close()
	deleted, err := kadm.NewClient(client).DeleteTopics(s.t.Context(), topics...)
	if err := errors.Join(err, deleted.Error()); err != nil {
		s.t.Fatal(err)
	}
}

func TestAnExportNamesEachKindOfRowThatItLeavesOut(t *testing.T) {
	virtual.Test(t, testAnExportNamesEachKindOfRowThatItLeavesOut)
}

func testAnExportNamesEachKindOfRowThatItLeavesOut(t *testing.T) {
	s := newStocked(t)
	s.stock(func() {})
	file := filepath.Join(t.TempDir(), "states.jsonl")
	out := s.offline("state", "export", file)
	for _, h := range handlings {
		clitest.Has(t, out, h.exported)
	}
	clitest.Has(t, s.offline("state", "export", file, "--output", "json"), `"waitingInputs": 3`, `"delayedMessages": 2`, `"undeliveredOutput": 2`, `"kind": "web-ended"`)

	// An import into the same application leaves all other rows alone, also if an older version has exported a request as a state.
	lines, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines = fmt.Appendf(lines, `{"function":"statefun.http/%s","id":"mailed","state":"request","type":"t/T","bytes":"AA=="}`+"\n", *s.asker.Load())
	if err := os.WriteFile(file, lines, 0o600); err != nil {
		t.Fatal(err)
	}
	clitest.Has(t, s.offline("state", "import", file), "7 states and 1 entry of a map imported", "1 kept answer or Idempotency-Key of a web client is not imported")
	s.goOn()

	s.lose("app-mailbox")
	clitest.Has(t, s.offline("state", "export", file), "9 states and 1 entry of a map exported", "it is unknown how many messages wait in the mailbox")
}

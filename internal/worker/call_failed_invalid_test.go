package worker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/failures"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// notANumber is longer than what is kept of the texts of other failures.
var notANumber = "field " + strings.Repeat("größe.", 40) + "n: want a number"

func saysBad(value []byte) bool { return strings.Contains(string(value), "bad") }

// choosy answers 422 to each call that has a message with "bad" in it.
func choosy(out http.ResponseWriter, _ *http.Request, call *callOf) bool {
	invalid := slices.ContainsFunc(call.arguments, saysBad)
	if invalid {
		http.Error(out, notANumber, http.StatusUnprocessableEntity)
	}
	return invalid
}

// invalidLab is a worker whose function, behind HTTP, is choosy until it is fixed.
type invalidLab struct {
	*lab
	file  *moduleFile
	fixed atomic.Bool
}

// newInvalidLab starts the worker. Changes are pairs of text in the module, and what replaces it.
func newInvalidLab(t *testing.T, changes ...string) *invalidLab {
	l := &invalidLab{}
	function := newRelease(t, "v", func(out http.ResponseWriter, in *http.Request, call *callOf) bool {
		return !l.fixed.Load() && choosy(out, in, call)
	})
	text := strings.Replace(strings.NewReplacer(changes...).Replace(webModule), "http://localhost:1/", function.URL, 1)
	l.lab = newLab(t, setting{module: text, change: func(c *Config) { c.Functions = nil }}, nil)
	l.file = newModuleFile(l.lab, text)
	l.up()
	return l
}

// sendTo writes the values in their order for each of so many ids.
func (l *invalidLab) sendTo(prefix string, ids int, values ...string) {
	l.t.Helper()
	var records []*kgo.Record
	for _, value := range values {
		for i := range ids {
			records = append(records, &kgo.Record{Topic: "in", Key: fmt.Append(nil, prefix, i), Value: []byte(value)})
		}
	}
	if err := l.client.ProduceSync(l.t.Context(), records...).FirstErr(); err != nil {
		l.t.Fatal(err)
	}
}

// has lets all retries that are due happen, and then checks the numbers of outputs, dead letters and failing addresses.
func (l *lab) has(outputs, letters, failing int) {
	l.t.Helper()
	time.Sleep(3 * failures.MaxBackoff)
	got := [...]int{len(l.read("out")), len(l.letters(control.LetterQuery{})), int(l.metric("statefun_function_failing_addresses"))}
	if want := [...]int{outputs, letters, failing}; got != want {
		l.t.Fatalf("outputs, dead letters and failing addresses are %v, want %v", got, want)
	}
}

// mostlyInvalid is what the status says of functions whose invalid messages wait.
func (l *lab) mostlyInvalid() (what string) {
	l.t.Helper()
	all, err := l.worker.Control().Hindrances(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	for _, h := range all {
		if h.Kind == control.HindranceMostlyInvalid {
			what += h.What
		}
	}
	return what
}

func handling(how string) []string {
	return []string{"      targets: [test/f]", "      targets: [test/f]\n      invalidRecordHandling: " + how}
}

var deadLettering = []string{"  functions: test/*", "  functions: test/*\n  onFailure: dead-letter"}

func TestAnInvalidRecordBecomesADeadLetterAtOnce(t *testing.T) {
	virtual.Test(t, testAnInvalidRecordBecomesADeadLetterAtOnce)
}

func testAnInvalidRecordBecomesADeadLetterAtOnce(t *testing.T) {
	l := newInvalidLab(t)
	l.sendTo("k", 1, "a", "b", "c", "bad", "d", "e")
	l.expect("k0", "1:a@v", "2:b@v", "3:c@v", "4:d@v", "5:e@v")
	letter := l.letter()
	if letter.Reason != "invalid-message" || !strings.Contains(letter.Detail, notANumber) || letter.Origin == nil || letter.Origin.Offset != 3 {
		t.Errorf("the dead letter is %+v", letter)
	}
	if n := l.metric("statefun_worker_invalid_records_total", "topic", "in", "reason", "invalid-message", "handling", "dead-letter"); n != 1 {
		t.Errorf("%v invalid records are counted, want 1", n)
	}
	if letter.Failures != nil {
		t.Errorf("the address has failed first: %+v", letter.Failures)
	}
	l.fixed.Store(true)
	if err := l.replay(letter.LetterPosition); err != nil {
		t.Fatal(err)
	}
	l.expect("k0", "1:a@v", "2:b@v", "3:c@v", "4:d@v", "5:e@v", "6:bad@v")
}

func TestAnInvalidRecordIsSkippedIfItsTopicSaysSo(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newInvalidLab(t, append(handling("skip"), deadLettering...)...)
		l.sendTo("k", 8, "bad", "a") // some cross to the other partition
		l.has(8, 0, 0)
	})
}

func TestAnInvalidRecordEndsTheWorkerIfItsTopicSaysSo(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newInvalidLab(t, handling("fail")...)
		l.put("in", 0, "K", "bad")
		for range 2 {
			if err := l.over(); err == nil || !strings.Contains(err.Error(), "record in partition 0 offset 0") || !strings.Contains(err.Error(), notANumber) {
				t.Fatalf("the worker has ended with %v", err)
			}
			l.start()
		}
		_ = l.over()
		l.fixed.Store(true)
		l.up()
		l.expect("K", "1:bad@v")
	})
}

func TestRecordsWaitWhileMostAreInvalid(t *testing.T) {
	virtual.Test(t, testRecordsWaitWhileMostAreInvalid)
}

func testRecordsWaitWhileMostAreInvalid(t *testing.T) {
	const given = failures.InvalidInARow
	l := newInvalidLab(t, deadLettering...)
	l.sendTo("before", 1, "bad")
	l.sendTo("before", 100, "a") // a good past pays for nothing
	l.has(100, 1, 0)
	l.sendTo("k", 60, "bad")
	l.has(100, 1+given, 60-given)
	if got, want := l.mostlyInvalid(), "test/f calls most records of topic in invalid, so they wait"; got != want {
		t.Errorf("the status says %q, want %q", got, want)
	}
	if !l.said.has("most messages are invalid, so they wait") {
		t.Error("the log does not say why the records wait")
	}
	if n := l.metric("statefun_invoker_circuit_openings_total"); n != 0 {
		t.Errorf("the circuit has opened %v times", n)
	}
	l.gets(l.asks("POST", "/test/f/healthy", `"x"`), 200, "1:") // which pays for no record of the topic
	l.has(101, 1+given, 60-given)

	l.fixed.Store(true)
	l.has(101+60-given, 1+given, 0)
	if got := l.mostlyInvalid(); got != "" {
		t.Errorf("after the fix the status says %q", got)
	}
}

// All addresses begin with an invalid record, so the valid records are seen only behind those that are given up.
func TestABurstOfInvalidRecordsEndsByItself(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newInvalidLab(t)
		l.sendTo("k", 100, "bad")
		l.has(0, failures.InvalidInARow, 100-failures.InvalidInARow)
		l.sendTo("k", 100, "a", "b")
		l.has(200, 100, 0)
	})
}

func TestTheModuleCanGiveUpRecordsThoughMostAreInvalid(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newInvalidLab(t, handling("{type: dead-letter}")...)
		l.sendTo("k", 1, slices.Repeat([]string{"bad"}, 50)...)
		l.has(0, failures.InvalidInARow, 1)
		l.file.change("type: dead-letter", "type: dead-letter, evenIfMost: true")
		l.has(0, 50, 0)
	})
}

func TestInvalidRecordsAreGivenUpOnceThoughTheWorkerIsKilled(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newInvalidLab(t)
		for round := range 4 {
			l.sendTo("k", 10, "a", "bad", "b")
			l.reaches(20*round+1, "the outputs are", func() int { return min(len(l.read("out")), 20*round+1) })
			l.killAndWipe()
			l.up()
		}
		l.has(80, 40, 0)
	})
}

func TestAWebClientIsToldThatItsMessageIsInvalid(t *testing.T) {
	virtual.Test(t, testAWebClientIsToldThatItsMessageIsInvalid)
}

func testAWebClientIsToldThatItsMessageIsInvalid(t *testing.T) {
	l := newInvalidLab(t)
	for range 2 * failures.InvalidInARow {
		l.gets(l.asks("POST", "/test/f/a", `"bad"`), 400, notANumber)
	}
	l.gets(l.asks("POST", "/test/f/a", `"bad"`, "Idempotency-Key", "1"), 400, notANumber)
	l.kill()
	l.up()
	l.gets(l.asks("POST", "/test/f/a", `"bad"`, "Idempotency-Key", "1"), 400, notANumber)
	l.gets(l.asks("POST", "/test/f/a", `"x"`), 200, `1:"x"`)
	l.has(1, 0, 0)

	// A message is kept if its client was told that it is accepted.
	kept := 1
	l.gets(l.asks("POST", "/test/quiet/a", `"bad"`), 204, "")
	if got := l.gets(l.asks("POST", "/test/f/a", `"bad"`, "Prefer", "respond-async"), 0, ""); got.status != 400 {
		l.gets(l.asks("GET", got.location, ""), 400, notANumber)
		kept++
	}
	l.has(1, kept, 0)
}

// passingOn sends the records of test/f on to test/g, in this process, which calls some of them invalid.
func passingOn(ctx context.Context, call *callOf, r *reply) error {
	if call.target.Type.Name == "f" {
		to := call.target
		to.Type.Name = "g"
		for _, a := range call.arguments {
			r.send(to, string(a))
		}
		return nil
	}
	if slices.ContainsFunc(call.arguments, saysBad) {
		return &invoker.Invalid{Err: errors.New(notANumber), Reason: notANumber}
	}
	return echo(ctx, call, r)
}

func TestAnInvalidMessageOfAFunctionWaitsForAFix(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{}, passingOn)
		l.up()
		for _, value := range []string{"a", "bad", "b"} {
			l.put("in", 0, "K", value)
		}
		l.has(1, 0, 1)
		l.become(echo)
		l.has(3, 0, 0)
		l.expect("K", "1:a", "2:bad", "3:b")
	})
}

func TestOnFailureGivesUpInvalidMessagesOfFunctionsUnlessMostAre(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newLab(t, setting{module: replaced(deadLettering...)}, passingOn)
		l.up()
		for i := range 30 {
			l.put("in", 0, fmt.Sprint("k", i), "bad")
		}
		l.has(0, failures.InvalidInARow, 30-failures.InvalidInARow)
		if got, want := l.mostlyInvalid(), "test/g calls most of its messages invalid, so they wait"; got != want {
			t.Errorf("the status says %q, want %q", got, want)
		}
	})
}

func TestRecordsThatBothVersionsCallInvalidDoNotEndACanary(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newCanaryLab(t, moduleText, choosy, choosy)
		ids := slices.Concat(idsOf(true, 10), idsOf(false, 10))
		for round := 1; round <= 10; round++ {
			for _, value := range []string{"a", "b", "bad", "c"} {
				l.sendAll(ids, value)
			}
			l.awaitOutputs(60 * round)
		}
		l.has(600, 200, 0)
		if ended := l.metric("statefun_canary_ended"); ended != 0 {
			t.Errorf("statefun_canary_ended is %v", ended)
		}
	})
}

package rehearsal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// serve answers with the effects that a function gives in their short form, with a status if they are "status N", and not at all
// if they are "broken". It declares the state n of the type a/t.
func serve(t *testing.T, function func(r *protocol.Request) string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		request, err := protocol.ParseRequest(body)
		if err != nil || r.Header.Get("Statefun-Rehearsal") != "1" {
			t.Errorf("a request with the headers %v: %v", r.Header, err)
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		if len(request.States) == 0 {
			_, _ = w.Write(appendField(nil, 101, appendField(nil, 1, appendField(appendField(nil, 1, []byte("n")), 3, []byte("a/t")))))
			return
		}
		short, status := function(&request), 0
		if short == "broken" {
			panic(http.ErrAbortHandler)
		}
		if _, err := fmt.Sscanf(short, "status %d", &status); err == nil {
			http.Error(w, "KeyError", status)
			return
		}
		_, _ = w.Write(protocol.AppendAnswer(nil, &mustRead(t, saved("x", effects(short))).Answer))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func saved(id, keys string) string {
	return `{"function":"a/f","id":"` + id + `","inputs":[{"type":"a/t","value":1}]` + keys + "}\n"
}

func failed(note string) string { return `,"outcome":"failed","note":"` + note + `"` }

func rehearseFile(t *testing.T, o Options, file string, changes ...func(*Rehearsal)) (*Report, error) {
	t.Helper()
	o.Concurrency, o.Timeout = cmp.Or(o.Concurrency, 3), cmp.Or(o.Timeout, time.Minute)
	r, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	for _, change := range changes {
		change(r)
	}
	lines := NewReader(strings.NewReader(file))
	return r.Run(t.Context(), func() (*recording.Call, int, error) {
		c, err := lines.Next()
		return c, lines.Line(), err
	})
}

func mustRehearse(t *testing.T, o Options, file, want string) *Report {
	t.Helper()
	report, err := rehearseFile(t, o, file)
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintf("%d of %d equal", report.Equal, report.Calls)
	for _, d := range report.Differences {
		got += fmt.Sprintf("; %s %s x%d %s: %s > %s", d.Kind, d.Where, d.Calls, d.Example.ID, d.Example.Before, d.Example.Now)
	}
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	return report
}

func TestTheCallOfABatchItselfSaysThatItIsRehearsed(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		request, _ := protocol.ParseRequest(body)
		if marked := len(request.States) == 1 && request.States[0].Name == protocol.RehearsalState; marked != (request.Target.ID == "in-0") {
			t.Errorf("%s has the states %v", request.Target.ID, request.States)
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = w.Write(protocol.AppendAnswer(nil, &protocol.Answer{}))
	}))
	defer server.Close()
	const batch = `{"function":"a/f","id":"in-0","inputs":[{"type":"a/t","value":1},` +
		`{"type":"a/t","value":2,"headers":[{"key":"statefun.kafka/source","value":"in"}]}]}`
	mustRehearse(t, Options{URL: server.URL}, saved("keyed", "")+batch, "2 of 2 equal")
}

func TestCallsAreMadeTwiceWithTheDeclaredStates(t *testing.T) {
	var runs atomic.Int64
	url := serve(t, func(r *protocol.Request) string {
		runs.Add(1)
		if len(r.States) != 1 || r.States[0].Name != "n" {
			t.Errorf("the states are %v", r.States)
		}
		if strings.HasPrefix(r.Target.ID, "throws") {
			return "status 500"
		}
		return "record k " + cmp.Or(string(r.States[0].Value), "0")
	})
	const seven = `,"states":[{"state":"dropped","type":"a/t","value":1},{"state":"n","type":"a/t","value":7}]`
	file := saved("same", seven+effects("record k 7")) + saved("new-state", effects("record k 0")) +
		saved("larger", seven+effects("record k 8")) + saved("small", effects("record k 9")) +
		saved("throws", "") + saved("throws-again", failed("call http://f: status: status 500: Old (3 attempts)")) +
		saved("mended", failed("call http://f: status: status 500: Old (3 attempts)")) +
		saved("retyped", `,"states":[{"state":"n","type":"a/old","value":7}]`) +
		saved("m", `,"masked":true`) + saved("o", `,"omitted":true`) + saved("p", `,"partial":true`) + saved("c", `,"outcome":"changed"`) +
		saved("down", failed("call http://f: connect: dial tcp: refused (1 attempt)")) + saved("lost", failed("answer refused: no such egress")) +
		saved("limit", `,"partial":true`+failed("one message reads more than 4 MiB")) + saved("huge", `,"partial":true,"outcome":"failed"`)
	var last Runs
	report := mustRehearse(t, Options{URL: url, Progress: func(r Runs) { last = r }}, file, "3 of 8 equal; fails status 500 x1 throws:  > KeyError; "+
		"state-type n x1 retyped: a/old > a/t; record-changed a/out/t x2 small: 9 > 0; no-longer-fails status 500 x1 mended: Old > ")
	if want := (map[Reason]int{Masked: 1, TooLarge: 3, NoStates: 1, NoAnswer: 2}); !reflect.DeepEqual(report.NotRehearsed, want) || report.FailAsBefore != 1 {
		t.Errorf("%+v", report)
	}
	if runs.Load() != 2*7 || last != (Runs{8, 8, 0}) {
		t.Errorf("the function ran %d times, the progress was %v", runs.Load(), last)
	}
	if example := report.Differences[2].Example; example.Line != 4 || mustRead(t, string(example.Call)).Target.ID != "small" {
		t.Errorf("the example is %+v", example)
	}
}

func TestTheSecondRunWaitsForThePause(t *testing.T) {
	const pause = 50 * time.Millisecond
	times := make(chan time.Time, 2)
	url := serve(t, func(*protocol.Request) string { times <- time.Now(); return "" })
	mustRehearse(t, Options{URL: url, Pause: pause}, saved("x", ""), "1 of 1 equal")
	if first, second := <-times, <-times; second.Sub(first) < pause {
		t.Errorf("the runs were %v apart", second.Sub(first))
	}
}

func TestChanceIsNoDifference(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	url := serve(t, func(r *protocol.Request) string {
		if r.Target.ID == "changed" {
			return "state n 5"
		}
		return fmt.Sprint("state n ", random.IntN(2))
	})
	file := strings.Repeat(saved("coin", effects("state n 0")), 40) + saved("changed", effects("state n 0"))
	mustRehearse(t, Options{URL: url, Concurrency: 1}, file, "40 of 41 equal; state n x1 changed: 0 > 5")
}

func TestTheOldVersionTakesThePlaceOfTheRecording(t *testing.T) {
	old := serve(t, func(*protocol.Request) string { return "state n 2" })
	next := serve(t, func(r *protocol.Request) string { return "state n " + r.Target.ID })
	file := saved("2", effects("state n 1")) + saved("3", failed("call http://f: connect: refused (1 attempt)"))
	mustRehearse(t, Options{URL: next, Old: old}, file, "1 of 2 equal; state n x1 3: 2 > 3")
}

func TestACallThatOnlyTheRecordingAnswersIsNotEqual(t *testing.T) {
	broken, sound := serve(t, func(*protocol.Request) string { return "status 500" }), serve(t, func(*protocol.Request) string { return "" })
	for _, o := range []Options{{URL: broken, Old: broken}, {URL: sound, Old: broken, Ignore: []string{"no-longer-fails"}}} {
		if report := mustRehearse(t, o, saved("x", ""), "0 of 0 equal"); report.NotRehearsed["old-fails"] != 1 {
			t.Errorf("%+v", report)
		}
	}
}

func TestAServerWithoutTheFunctionIsAnError(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch r.URL.Path {
		case "/page":
			_, _ = io.WriteString(w, "<html>")
		case "/busy":
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(http.StatusTooManyRequests)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	good := serve(t, func(*protocol.Request) string { return "" })
	for _, c := range []struct {
		o     Options
		calls int
		want  string
	}{
		{Options{URL: server.URL + "/wrong"}, 1, "status 404"},
		{Options{URL: server.URL + "/wrong"}, 1000, "status 404"},
		{Options{URL: server.URL + "/page"}, 1, "content-type"},
		{Options{URL: server.URL + "/busy"}, 1, "status 429"},
		{Options{URL: good, Old: server.URL + "/old"}, 1, "/old: status 404"},
		{Options{URL: "http+unix://" + t.TempDir() + "/none.sock/"}, 1, "none.sock"},
	} {
		if _, err := rehearseFile(t, c.o, strings.Repeat(saved("x", ""), c.calls)); !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.o.URL, err, c.want)
		}
	}
	if n := requests.Load(); n > 50 {
		t.Errorf("the server got %d requests", n)
	}
}

func TestABusyServerIsAskedAgain(t *testing.T) {
	var runs atomic.Int64
	url := serve(t, func(*protocol.Request) string { return map[int64]string{1: "status 429", 3: "status 503"}[runs.Add(1)] })
	mustRehearse(t, Options{URL: url}, saved("x", ""), "1 of 1 equal")
}

func TestAnUpdateReplacesOnlyWhatHasANewAnswer(t *testing.T) {
	url := serve(t, func(r *protocol.Request) string {
		return cmp.Or(map[string]string{"throws": "status 500"}[r.Target.ID], "state n 2")
	})
	before, after := saved("same", effects("state n 2"))+"\n", saved("throws", "")
	file := before + saved("changed", effects("state n 1")+`,"note":"mine","why":["a", "b"]`) + after
	file = strings.Replace(file, `"changed","inputs":[{`, `"changed","inputs":[{"why":"tea",`, 1)
	var out bytes.Buffer
	update := NewUpdate(strings.NewReader(file), &out)
	report, err := rehearseFile(t, Options{URL: url, Accept: update.Replace}, file)
	if err = cmp.Or(err, update.End()); err != nil || report.Different != 2 || report.Accepted != 1 {
		t.Fatalf("%+v, %v", report, err)
	}
	if got := out.String(); !strings.HasPrefix(got, before) || !strings.HasSuffix(got, `"value":2}],"why":["a", "b"]}`+"\n"+after) {
		t.Errorf("the file is now\n%s", got)
	}
	if got := out.String(); !strings.Contains(got, `"note":"mine"`) || !strings.Contains(got, `{"why":"tea",`) {
		t.Errorf("what the user has written is lost:\n%s", got)
	}
	mustRehearse(t, Options{URL: url}, out.String(), "2 of 3 equal; fails status 500 x1 throws:  > KeyError")
}

func TestCallsThatDoNotFitInMemoryAreMadeInParts(t *testing.T) {
	var accepted, want []int
	ahead := 0 // calls between their two runs
	o := Options{
		URL:      serve(t, func(*protocol.Request) string { return "state n 2" }),
		Accept:   func(line int, _ *recording.Call) error { accepted = append(accepted, line); return nil },
		Progress: func(r Runs) { ahead = max(ahead, r.First-r.Second) },
	}
	for line := range 25 {
		want = append(want, line+1)
	}
	report, err := rehearseFile(t, o, strings.Repeat(saved("x", ""), 25), func(r *Rehearsal) { r.mostCalls, r.mostAnswered = 10, 1 })
	if err != nil || report.Different != 25 || !reflect.DeepEqual(accepted, want) || ahead > 3 {
		t.Errorf("%+v, %v; lines %v, up to %d at once", report, err, accepted, ahead)
	}
}

func TestPlacesAreBounded(t *testing.T) {
	report := newReport()
	call := mustRead(t, saved("x", ""))
	for i := range mostRows + 10 {
		report.add(&trial{call: call, found: []finding{{kind: State, where: fmt.Sprint("a", i)}, {kind: State, where: fmt.Sprint("b", i)}}})
	}
	if last := report.Differences[len(report.Differences)-1]; len(report.Differences) != mostRows+1 || last.Where != otherPlaces || last.Calls != mostRows/2+10 {
		t.Errorf("%d rows, the last one %+v", len(report.Differences), last)
	}
}

func TestASampleHasRareCallsAndIsBounded(t *testing.T) {
	common, rare := mustRead(t, saved("common", effects("state n 1"))), mustRead(t, saved("rare", effects("state n 1;record k 1")))
	for _, c := range []struct {
		room, commons, rares int
		full                 bool
	}{{sampleBytes, 50, 1, false}, {20 * sizeOf(common), 12, 1, true}, {1, 1, 0, true}} {
		s := NewSample(50)
		s.room = c.room
		for i := range 1000 {
			if err := s.Add(map[bool]*recording.Call{false: common, true: rare}[i == 900]); err != nil {
				t.Fatal(err)
			}
		}
		ids := map[string]int{}
		source, n := s.Source()
		for call, _, err := source(); err == nil; call, _, err = source() {
			ids[call.Target.ID]++
		}
		if ids["common"] != c.commons || ids["rare"] != c.rares || n != c.commons+c.rares || s.Full != c.full || s.Dropped != 1-c.rares || s.Kinds() != 1+c.rares {
			t.Errorf("room for %d bytes: %v, %+v", c.room, ids, s)
		}
	}
}

func TestACallIsNotBlamedForTheProcessThatAnotherHasEnded(t *testing.T) {
	var dying atomic.Bool
	var ends atomic.Int64
	url := serve(t, func(r *protocol.Request) string {
		if r.Target.ID == "ends" {
			ends.Add(1)
			dying.Store(true)
			return "broken"
		}
		if dying.Swap(false) {
			return "broken"
		}
		return "record k 1"
	})
	same := effects("record k 1")
	mustRehearse(t, Options{URL: url, Concurrency: 1}, saved("first", same)+saved("ends", same)+saved("next", same),
		"2 of 3 equal; fails closed x1 ends:  > the server closed the connection before its answer was complete: EOF")
	if n := ends.Load(); n > 4 {
		t.Errorf("the process was ended %d times", n)
	}
}

func TestAProcessThatEndsByChanceDoesNotPass(t *testing.T) {
	var calls atomic.Int64
	url := serve(t, func(*protocol.Request) string {
		if calls.Add(1) == 2 {
			return "broken"
		}
		return "record k 1"
	})
	same := effects("record k 1")
	mustRehearse(t, Options{URL: url, Concurrency: 1}, saved("first", same)+saved("second", same),
		"1 of 2 equal; fails closed x1 second:  > "+byChance)
}

package rehearsal

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// mapIn writes the map m under a key of a line. Its words are KEY=VALUE, "clear", and "partly" for a view that covers nothing.
func mapIn(key, words string) string {
	var flags string
	var entries []string
	for word := range strings.FieldsSeq(words) {
		if k, v, is := strings.Cut(word, "="); is {
			entries = append(entries, fmt.Sprintf(`{"key":%q,"value":%s}`, k, v))
		}
		flags += map[string]string{"clear": `"clear":true,`, "partly": `"covered":[],`}[word]
	}
	return fmt.Sprintf(`,%q:[{"state":"m","type":"statefun.kafka.map[text]a/t",%s"entries":[%s]}]`, key, flags, strings.Join(entries, ","))
}

func TestMapsAreComparedEntryByEntry(t *testing.T) {
	then, today := time.Date(2026, 3, 1, 10, 0, 4, 0, time.UTC), time.Date(2026, 3, 9, 12, 30, 0, 0, time.UTC)
	run := func(words string, at time.Time) *result {
		keys, special := map[string]string{"": "", "delete": `,"writes":[{"state":"m","delete":true}]`, "plain": effects("state m 1")}[words]
		if !special {
			keys = mapIn("writes", words)
		}
		return &result{answer: mustRead(t, saved("x", keys)).Answer, began: at, ended: at}
	}
	for _, c := range []struct{ name, read, before, first, second, want string }{
		{name: "another order", read: "partly", before: "a=1 b=2", first: "b=0 b=2 a=1"},
		{name: "the same value written again", read: "partly a=1", before: "a=1"},
		{name: "an absent entry deleted", read: "partly a=null", before: "a=null"},
		{name: "an unread entry deleted", read: "partly", before: "a=null", want: "entry-missing m: key a nothing > "},
		{name: "an entry kept", read: "a=1", before: "a=null", want: "entry-changed m: nothing > 1"},
		{name: "an empty value", read: "a=1", before: "a=null", first: `a=""`, want: `entry-changed m: nothing > ""`},
		{name: "a further entry", before: "a=1", first: "a=1 b=2", want: "entry-added m:  > key b 2"},
		{name: "another key", before: "a=1", first: "b=1", want: "entry-changed m:key: a > b"},
		{name: "a field beside noise", before: `a={"n":1,"r":5}`, first: `a={"n":2,"r":6}`, second: `a={"n":2,"r":7}`, want: "entry-changed m.n: 1 > 2"},
		{name: "random keys", before: "a=1 b=2", first: "c=2 d=1", second: "e=1 f=2"},
		{name: "a value under a random key", before: "a=1", first: "b=2", second: "c=2", want: "entry-changed m: 1 > 2"},
		{name: "a key from the clock", before: "2026-03-01T10:00:00Z=1", first: "2026-03-09T12:30:00Z=1"},
		{name: "cleared", read: "partly a=1", before: "a=null", first: "clear", want: "state m:cleared: false > true"},
		{name: "cleared with all entries known", read: "a=1 b=2", before: "a=null", first: "clear b=2"},
		{name: "two ways to clear", read: "partly a=1", before: "delete", first: "clear b=null"},
		{name: "no longer a map", before: "a=1", first: "plain", want: "state-type m: statefun.kafka.map[text]a/t > a/t"},
	} {
		got := comparison{before: run(c.before, then), now: []*result{run(c.first, today), run(cmp.Or(c.second, c.first), today)}}
		got.call(mustRead(t, saved("x", mapIn("states", c.read))).States)
		found := mapped(got.found, func(f finding) string { return fmt.Sprintf("%s %s: %s > %s", f.kind, f.where, f.before, f.now) })
		if strings.Join(found, "; ") != c.want {
			t.Errorf("%s: got %q, want %q", c.name, found, c.want)
		}
	}
}

// serveMap is a function with a prefetch that no recorded call satisfies. It reads a key of the map m,
// and writes the value with a further 0 under its id.
func serveMap(t *testing.T, key string) string {
	declared := mapstate.Type("text", "a/t")
	answer := func(r protocol.Request) protocol.Answer {
		if len(r.States) == 0 || r.States[0].Type != mapstate.ViewTypeOf(declared) {
			return protocol.Answer{Incomplete: true, Missing: []protocol.StateSpec{{Name: "m", Type: declared}}}
		}
		view, _ := mapstate.ParseView(r.States[0].Value)
		value, known := view.Lookup(key)
		if !known || !view.Asked {
			return protocol.Answer{Incomplete: true, Wanted: (&mapstate.Wanted{Reads: []mapstate.Read{{Map: "m", Keys: []string{key, "z"}}}}).Append(nil)}
		}
		changes := mapstate.Changes{Entries: []mapstate.Entry{{Key: r.Target.ID, Value: fmt.Appendf(nil, "%s0", value)}}}
		return protocol.Answer{Mutations: []protocol.Mutation{{Name: "m", Type: mapstate.ChangesTypeOf(declared), Value: changes.Append(nil)}}}
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		request, _ := protocol.ParseRequest(body)
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Write(protocol.AppendAnswer(nil, new(answer(request))))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestACallIsRehearsedOnlyWithTheEntriesThatItReads(t *testing.T) {
	url, retype := serveMap(t, "a"), strings.NewReplacer("]a/t", "]a/old").Replace
	same := saved("same", mapIn("states", "partly a=7")+mapIn("writes", "same=70"))
	file := same + saved("absent", mapIn("states", "partly a=null")+mapIn("writes", "absent=0")) +
		saved("lacks", mapIn("states", "partly b=7")) + saved("failed", mapIn("states", "partly")+failed("KeyError")) + saved("added", "") +
		saved("retyped", retype(mapIn("states", "partly"))) + saved("empty", retype(mapIn("states", ""))+mapIn("writes", "empty=0"))
	report := mustRehearse(t, Options{URL: url}, file,
		"3 of 5 equal; state-type m x1 retyped: statefun.kafka.map[text]a/old > statefun.kafka.map[text]a/t; entry-added m x1 added:  > key added 0")
	if report.NotRehearsed[Unread] != 2 {
		t.Errorf("not rehearsed are %v", report.NotRehearsed)
	}
	mustRehearse(t, Options{URL: url, Old: serveMap(t, "b")}, same, "0 of 0 equal")
	mustRehearse(t, Options{URL: url}, saved("x", `,"states":[{"state":"m","type":"a/t","value":1}]`), "0 of 1 equal; state-type m x1 x: a/t > statefun.kafka.map[text]a/t")
	report, err := rehearseFile(t, Options{URL: url}, saved(strings.Repeat("k", 128), ""))
	if err != nil || len(report.Differences) != 1 || report.Differences[0].Where != refused {
		t.Errorf("a key that is too long gives %+v, %v", report, err)
	}
}

func TestAMapIsSavedAsItsEntries(t *testing.T) {
	const line = `{"function":"a/f","id":"x","outcome":"answered","states":[{"state":"m","type":"statefun.kafka.map[int]io.statefun.types/int",` +
		`"covered":[{"start":"0000000000000000009"}],"entries":[{"key":"-1","value":0},{"key":"2","value":null}]},{"state":"e","type":"statefun.kafka.map[text]a/t"}],` +
		`"inputs":[{"type":"a/t","value":1}],"writes":[{"state":"e","type":"statefun.kafka.map[text]a/t","clear":true,"entries":[{"key":"","value":{"n": 1}}]}]}`
	if again := string(lineOf(mustRead(t, strings.Replace(line, `"-1"`, "-1", 1))).end()); again != line {
		t.Errorf("got  %s\nwant %s", again, line)
	}
	for wrong, want := range map[string]string{`"key":"two","value":1`: "entries[1]", `"value":1`: "key is missing", `"key":2`: "neither value", `"key":-1,"value":1`: "same key"} {
		if _, err := readAll(strings.Replace(line, `"key":"2","value":null`, wrong, 1)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}

func TestEveryMapComesBackFromAFile(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	key := func() string { return pick("", "a", "a\x01", "a\x01b", `"ä"`, "null", "0000000000000000007") }
	for range 500 {
		view, changes := mapstate.View{}, mapstate.Changes{Clear: random.IntN(2) == 0}
		for range random.IntN(3) {
			e, absent := mapstate.Entry{Key: key(), Value: []byte(pick("", "null", "\xff", `{"a": 1}`, `"a"`))}, key()
			view.Entries, changes.Entries = append(view.Entries, e), append(changes.Entries, e, mapstate.Entry{Key: key()})
			view.Covered = append(view.Covered, mapstate.Span{Start: absent, Stop: pick(mapstate.After(absent), key(), mapstate.End, "a\xff")})
		}
		view = mapstate.Join(view)
		declared, c := mapstate.Type(pick("text", "int", "text,text", "later"), pick("a/t", protocol.TypeString)), mustRead(t, saved("x", ""))
		c.States = []protocol.StateValue{{Name: "m", Type: mapstate.ViewTypeOf(declared), Value: view.Append(nil), Present: true}}
		c.Answer.Mutations = []protocol.Mutation{{Name: "m", Type: mapstate.ChangesTypeOf(declared), Value: changes.Append(nil)}}
		var line bytes.Buffer
		WriteCall(&line, c)
		if again := mustRead(t, line.String()); !reflect.DeepEqual(again.Entry(), c.Entry()) {
			t.Fatalf("%+v and %+v come back as %+v from %s", view, changes, recording.MapOf("m", again.States, &again.Answer), &line)
		}
	}
}

func TestASampleTellsCallsApartByWhatTheyDoToAMap(t *testing.T) {
	s := NewSample(1)
	for _, c := range [][2]string{{"", "a=1"}, {"partly", "b=1 c=1"}, {"a=1", "a=2"}, {"a=1", "a=null"}, {"a=1", "clear"}} {
		s.Add(mustRead(t, saved("x", mapIn("states", c[0])+mapIn("writes", c[1]))))
	}
	if s.Kinds() != 4 {
		t.Errorf("there are %d kinds", s.Kinds())
	}
}

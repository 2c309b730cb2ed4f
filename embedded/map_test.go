package embedded_test

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/embedded"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/seed"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// A mapStep is one operation on one of the shelves.
type mapStep struct {
	Do, Key, Other, Value string
	Shelf                 int
	Range                 statefun.Range
}

var (
	mapScript = statefun.JSON[[]mapStep]("example/script")
	shelves   = []*statefun.MapSpec[string, string]{statefun.MapOf("upper", statefun.Text("example/text")), statefun.MapOf("lower", statefun.String)}
)

func randomMapStep(r *rand.Rand) mapStep {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	key := func() string { return pick("", "a", "b", "c", "é") + pick("", "\x01", "a", "zz") }
	bound := func() any { return []any{nil, key(), key() + "\x00"}[r.IntN(3)] }
	s := mapStep{Do: pick("set", "set", "set", "set", "remove", "lookup", "many", "range", "range", "pop", "walk"), Shelf: r.IntN(len(shelves)),
		Key: key(), Other: key(), Value: pick("", fmt.Sprint(r.IntN(1000))),
		Range: statefun.Range{Start: bound(), Stop: bound(), Limit: 1 + r.IntN(6), Reverse: r.IntN(2) == 0}}
	if r.IntN(100) == 0 {
		s.Do = pick("clear", "forget")
	} else if r.IntN(40) == 0 {
		s.Do = "drain"
	}
	return s
}

// onState ignores all errors, which must change nothing.
func (s *mapStep) onState(ctx *statefun.Context) (result any) {
	switch shelf := shelves[s.Shelf]; s.Do {
	case "set":
		shelf.Set(ctx, s.Key, s.Value)
	case "remove":
		shelf.Remove(ctx, s.Key)
	case "clear":
		shelf.Clear(ctx)
	case "forget":
		ctx.Forget()
	case "lookup":
		value, present, _ := shelf.Lookup(ctx, s.Key)
		return fmt.Sprint(value, present)
	case "many":
		result, _ = shelf.LookupMany(ctx, s.Key, s.Other)
	case "walk", "drain":
		return s.oneByOne(func(r statefun.Range) []statefun.Entry[string, string] {
			entries, _ := shelf.Range(ctx, r)
			return entries
		}, func(key string) { shelf.Remove(ctx, key) })
	default:
		entries, _ := shelf.Range(ctx, s.Range)
		if s.Do == "pop" && len(entries) > 0 {
			shelf.Remove(ctx, entries[0].Key)
		}
		return entries
	}
	return result
}

func (s *mapStep) onModel(model []map[string]string) any {
	switch shelf := model[s.Shelf]; s.Do {
	case "set":
		shelf[s.Key] = s.Value
	case "remove":
		delete(shelf, s.Key)
	case "clear":
		clear(shelf)
	case "forget":
		clear(model[0])
		clear(model[1])
	case "lookup":
		value, present := shelf[s.Key]
		return fmt.Sprint(value, present)
	case "many":
		found := maps.Clone(shelf)
		maps.DeleteFunc(found, func(key, _ string) bool { return key != s.Key && key != s.Other })
		return found
	case "walk", "drain":
		return s.oneByOne(func(r statefun.Range) []statefun.Entry[string, string] { return plainRange(shelf, r) }, func(key string) { delete(shelf, key) })
	default:
		entries := plainRange(shelf, s.Range)
		if s.Do == "pop" && len(entries) > 0 {
			delete(shelf, entries[0].Key)
		}
		return entries
	}
	return nil
}

// oneByOne goes through the range with a limit of 1, so that entries are read ahead.
func (s *mapStep) oneByOne(read func(statefun.Range) []statefun.Entry[string, string], remove func(string)) (all []statefun.Entry[string, string]) {
	r := s.Range
	r.Limit = 1
	for first := read(r); len(first) > 0 && len(all) < 3*s.Range.Limit; first = read(r) {
		all = append(all, first[0])
		switch key := first[0].Key; {
		case s.Do == "drain":
			remove(key)
		case r.Reverse:
			r.Stop = key
		default:
			r.Start = key + "\x01"
		}
	}
	return all
}

func plainRange(shelf map[string]string, r statefun.Range) (entries []statefun.Entry[string, string]) {
	for _, key := range slices.Sorted(maps.Keys(shelf)) {
		if (r.Start == nil || key >= r.Start.(string)) && (r.Stop == nil || key < r.Stop.(string)) {
			entries = append(entries, statefun.Entry[string, string]{Key: key, Value: shelf[key]})
		}
	}
	if r.Reverse {
		slices.Reverse(entries)
	}
	return entries[:min(len(entries), r.Limit)]
}

// compareWithPlainMaps gives play groups of random messages. Play returns the output of each message.
func compareWithPlainMaps(t *testing.T, groups int, play func([][]mapStep) []string) {
	r, model := seed.Random(t), []map[string]string{{}, {}}
	for group := range groups {
		scripts := make([][]mapStep, 1+r.IntN(30))
		want := make([]string, len(scripts))
		for i := range scripts {
			for range 1 + r.IntN(5) {
				s := randomMapStep(r)
				scripts[i], want[i] = append(scripts[i], s), want[i]+fmt.Sprintln(s.Do, s.onModel(model))
			}
		}
		if got := play(scripts); !slices.Equal(got, want) {
			t.Fatalf("group %d: %+v\n got %q\nwant %q", group, scripts, got, want)
		}
	}
}

// librarian runs scripts. Its prefetch is only partly right, and its second shelf is not declared.
func librarian(runs *atomic.Int64) statefun.Function {
	declared := shelves[0].WithPrefetch(func(_ *statefun.Context, m statefun.Message) ([]string, []statefun.Range) {
		script, _ := mapScript.From(m)
		return []string{script[3].Key}, []statefun.Range{script[3].Range} // It panics for a short script.
	})
	return statefun.Function{Type: "example/librarian", States: []statefun.State{declared},
		Invoke: statefun.ByType(statefun.On(mapScript, func(ctx *statefun.Context, script []mapStep) error {
			runs.Add(1)
			var results []byte
			for _, s := range script {
				results = fmt.Appendln(results, s.Do, s.onState(ctx))
			}
			ctx.Egress("example/out", statefun.KafkaRecord{Topic: "out", Key: "k", Value: results})
			return nil
		}))}
}

func TestMapsEqualPlainSortedMapsInTheTestKit(t *testing.T) {
	f := librarian(new(atomic.Int64))
	h := statefuntest.NewWith(t, []statefun.Function{f}, statefuntest.Seed(1))
	compareWithPlainMaps(t, 60, func(scripts [][]mapStep) (results []string) {
		var messages []statefun.TypedValue
		for _, script := range scripts {
			messages = append(messages, mapScript.Of(script))
		}
		h.SendAll(f.Type.At("k"), messages...)
		for _, r := range h.Kafka("example/out") {
			results = append(results, string(r.Value))
		}
		return results
	})
}

func TestMapsEqualPlainSortedMapsInTheProcess(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		app, f := embedded.New("library", quiet(t)), librarian(&runs)
		f.States = append(f.States, shelves[1])
		app.Function(f, embedded.MaxBatch(7))
		// An aborted transaction may repeat a few messages. Rounds would repeat most of them.
		if messages := compareWithWorker(t, app); runs.Load() > messages*3/2 {
			t.Errorf("%d messages take %d runs, so the reads are not direct", messages, runs.Load())
		}
	})
}

func TestMapsEqualPlainSortedMapsBehindHTTP(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		handler, err := statefun.NewHandler(librarian(new(atomic.Int64)))
		if err != nil {
			t.Fatal(err)
		}
		remote := memnet.NewServer(handler)
		t.Cleanup(remote.Close)
		app := embedded.New("library", quiet(t))
		app.Remote("example/*", remote.URL)
		compareWithWorker(t, app)
	})
}

func compareWithWorker(t *testing.T, app *embedded.App) (messages int64) {
	in := embedded.Go("example/in", mapScript, embedded.ByKey[[]mapStep]("example/librarian"))
	app.Ingress(in)
	app.Egress("example/out")
	start(t, app)
	out := readerOf(t, brokersOf(t, app), "out")
	compareWithPlainMaps(t, 12, func(scripts [][]mapStep) (results []string) {
		ctx := wait.Context(t)
		for _, script := range scripts {
			in.AppendAsync(ctx, "k", script, nil)
			messages++
		}
		for _, r := range out.next(len(scripts)) {
			results = append(results, string(r.Value))
		}
		return results
	})
	return messages
}

func TestADirectReadPastTheLimitChangesNothingEvenIfItsErrorIsIgnored(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := embedded.New("library", quiet(t))
		in := embedded.Go("example/in", mapScript, embedded.ByKey[[]mapStep]("example/librarian"))
		app.Ingress(in)
		app.Egress("example/out")
		app.Function(librarian(new(atomic.Int64)), embedded.MaxBatch(1), embedded.MaxAttempts(1), embedded.OnFailure(embedded.Skip))
		start(t, app)
		send := func(script ...mapStep) { in.AppendAsync(wait.Context(t), "k", script, nil) }
		for i := range 5 {
			send(mapStep{Do: "set", Key: fmt.Sprint(i), Value: strings.Repeat("x", 850_000)})
		}
		send(mapStep{Do: "set", Key: "mark"}, mapStep{Do: "range", Range: statefun.Range{Limit: 5}})
		send(mapStep{Do: "lookup", Key: "mark"})
		if got := texts(readerOf(t, brokersOf(t, app), "out").next(6))[5]; got != "k=lookup false\n" {
			t.Errorf("the last output is %.100q", got)
		}
	})
}

// The walk reads four entries, which the proxy lets pass. A fifth one is read ahead.
func TestReadingAheadFailsNoMessageAtTheLimitOfAProxy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		handler, err := statefun.NewHandler(librarian(new(atomic.Int64)))
		if err != nil {
			t.Fatal(err)
		}
		var refused atomic.Bool
		remote := memnet.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.ContentLength < 45_000 {
				handler.ServeHTTP(w, r)
				return
			}
			refused.Store(true)
			io.Copy(io.Discard, r.Body)
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}))
		t.Cleanup(remote.Close)
		app := embedded.New("library", quiet(t))
		app.Remote("example/*", remote.URL)
		in := embedded.Go("example/in", mapScript, embedded.ByKey[[]mapStep]("example/librarian"))
		app.Ingress(in)
		app.Egress("example/out")
		start(t, app)
		out, model := readerOf(t, brokersOf(t, app), "out"), []map[string]string{{}}
		play := func(s mapStep) {
			in.AppendAsync(wait.Context(t), "k", []mapStep{s}, nil)
			if got := string(out.next(1)[0].Value); got != fmt.Sprintln(s.Do, s.onModel(model)) {
				t.Fatalf("the output is %.100q", got)
			}
		}
		for i := range 5 {
			play(mapStep{Do: "set", Key: fmt.Sprint(i), Value: strings.Repeat("x", 10_000)})
		}
		play(mapStep{Do: "walk", Range: statefun.Range{Limit: 1}})
		if !refused.Load() {
			t.Error("the proxy has refused nothing")
		}
	})
}

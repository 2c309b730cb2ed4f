package statefun_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"reflect"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

var notes = statefun.MapOf("notes", statefun.Text("test/text"))

const notesType = "statefun.kafka.map[text]test/text"

// notesRequest has a view of notes, and a message for each text.
func notesRequest(v mapstate.View, texts ...string) *protocol.Request {
	r := requestWith(nil, protocol.StateValue{Name: "notes", Type: mapstate.ViewTypeOf(notesType), Value: v.Append(nil), Present: true})
	r.Invocations = nil
	for _, text := range texts {
		r.Invocations = append(r.Invocations, protocol.AppendIngressInvocation(nil, "test/text", []byte(text)))
	}
	return r
}

func checkWanted(t *testing.T, h *statefun.Handler, r *protocol.Request, messages int, keys []string, ranges ...mapstate.Range) {
	t.Helper()
	encoded, err := h.Invoke(t.Context(), toFunction(r))
	answer, _ := protocol.ParseAnswer(encoded)
	got, _ := mapstate.ParseWanted(answer.Wanted)
	want := mapstate.Wanted{Reads: []mapstate.Read{{Map: "notes", Keys: keys, Ranges: ranges}}, Messages: messages}
	if !reflect.DeepEqual(got, want) || len(answer.Missing) > 0 {
		t.Errorf("the function wants %+v and %v, not %+v: %v", got, answer.Missing, want, err)
	}
}

func lookUpNote(ctx *statefun.Context, m statefun.Message) error {
	_, _, err := notes.Lookup(ctx, string(m.Bytes()))
	return err
}

var knowsA = mapstate.View{Entries: []mapstate.Entry{{Key: "a", Value: []byte{}}}, Covered: []mapstate.Span{{Stop: "b"}}}

func TestIgnoringThatAnEntryWasNotSentChangesNothing(t *testing.T) {
	for name, then := range map[string]func(*statefun.Context) error{
		"success":       func(ctx *statefun.Context) error { notes.Clear(ctx); return nil },
		"panic":         func(*statefun.Context) error { panic("no note") },
		"invalid":       func(*statefun.Context) error { return &statefun.InvalidMessageError{} },
		"another read":  func(ctx *statefun.Context) error { return second(notes.LookupMany(ctx, "z")) },
		"another state": func(ctx *statefun.Context) error { return second(statefun.Value[bool]("other").Get(ctx)) },
	} {
		ran := ""
		h := handler(t, func(ctx *statefun.Context, m statefun.Message) error {
			ran += string(m.Bytes())
			if errors.Is(lookUpNote(ctx, m), statefun.ErrStateNotSent) {
				return then(ctx)
			}
			return nil
		}, notes)
		checkWanted(t, h, notesRequest(knowsA, "a", "b", "c"), 2, []string{"b"})
		if ran != "ab" {
			t.Errorf("%s: the messages %q have run", name, ran)
		}
	}
}

func TestARangeAsksForItsRestAndForWhatTheCallHasDeleted(t *testing.T) {
	h := handler(t, func(ctx *statefun.Context, _ statefun.Message) error {
		for _, key := range []string{"aa", "c", "d", "z"} {
			notes.Remove(ctx, key)
		}
		return second(notes.Range(ctx, statefun.Range{Stop: "x", Limit: 5}))
	}, notes)
	checkWanted(t, h, notesRequest(knowsA, ""), 1, nil, mapstate.Range{Span: mapstate.Span{Start: "b", Stop: "x"}, Limit: 4 + 2})
}

func TestAPrefetchAsksOnceForWhatTheBatchLacks(t *testing.T) {
	h := handler(t, lookUpNote, notes.WithPrefetch(func(_ *statefun.Context, m statefun.Message) ([]string, []statefun.Range) {
		if len(m.Bytes()) == 0 {
			panic("an empty message")
		}
		return []string{string(m.Bytes()), "\x00"}, []statefun.Range{{Limit: 1}, {Limit: 3, Reverse: true}, {}}
	}))
	var log bytes.Buffer
	h.Logger = slog.New(slog.NewTextHandler(&log, nil))
	checkWanted(t, h, notesRequest(knowsA, "c", "", "a", "", "b", "c"), 0, []string{"b", "c"}, mapstate.Range{Span: mapstate.All, Limit: 3, Reverse: true})
	checkWanted(t, h, notesRequest(mapstate.View{Asked: true}, "c", "b"), 1, []string{"c"})
	if strings.Count(log.String(), "an empty message (statefun/map_test.go:") != 1 {
		t.Errorf("the log is %s", &log)
	}
}

func TestAPrefetchKnowsItsInstanceAndHasNoEffect(t *testing.T) {
	h := handler(t, lookUpNote, notes.WithPrefetch(func(ctx *statefun.Context, _ statefun.Message) ([]string, []statefun.Range) {
		notes.Clear(ctx)
		return []string{ctx.Self().ID, string(ctx.Message().Bytes())}, nil
	}))
	checkWanted(t, h, notesRequest(mapstate.View{}, "c"), 0, []string{"Ada", "c"})
}

func TestMessagesWaitForAWorkerThatHasMaps(t *testing.T) {
	h := handler(t, func(*statefun.Context, statefun.Message) error { panic("the function has run") }, notes)
	serve := func(offer, contentType string, content []byte) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/", bytes.NewReader(content))
		r.Header.Set(protocol.FeaturesHeader, offer)
		r.Header.Set("Content-Type", contentType)
		h.ServeHTTP(w, r)
		return w
	}
	for _, hasHead := range []bool{false, true} {
		request := toFunction(requestWith(nil, protocol.StateValue{Name: "notes", Type: notesType, Value: []byte("head"), Present: hasHead}))
		if w := serve("forget,tombstones", "", request); w.Code != 429 || !strings.Contains(w.Body.String(), "map-state: upgrade the worker") {
			t.Errorf("a runtime without the feature gets %d %s", w.Code, w.Body)
		}
		if all := answersOf(t, serve("", bundleType, bundled(request)).Body); all[0].status != 429 || all[0].after != 5 {
			t.Errorf("a bundle gets %v", all)
		}
		if _, err := h.Invoke(t.Context(), request); !errors.As(err, new(*statefun.BusyError)) {
			t.Errorf("Invoke returns %v", err)
		}
		if a, err := protocol.ParseAnswer(serve(protocol.Features, "", request).Body.Bytes()); len(a.Missing) != 1 || a.Missing[0].Type != notesType {
			t.Errorf("a new worker gets %+v, %v", a, err)
		}
	}
}

func TestAWrongUseOfAMapFailsTheCallWithWhatToDo(t *testing.T) {
	long := strings.Repeat("k", 128)
	for want, use := range map[string]func(*statefun.Context) error{
		`change map "notes": a key has 128 bytes, and may have 127: use a hash`: func(ctx *statefun.Context) error { notes.Set(ctx, long, ""); return nil },

		"hexadecimal digits":      func(ctx *statefun.Context) error { notes.Remove(ctx, "\xff"); return nil },
		"encode test/text":        func(ctx *statefun.Context) error { notes.Set(ctx, "a", "\xff"); return nil },
		`read map "notes": a key`: func(ctx *statefun.Context) error { return second(notes.LookupMany(ctx, long)) },
		"Limit of a range is 0":   func(ctx *statefun.Context) error { return second(notes.Range(ctx, statefun.Range{})) },
		"must be text, not int":   func(ctx *statefun.Context) error { return second(notes.Range(ctx, statefun.Range{Stop: 1, Limit: 1})) },
		"give the map a new name": func(ctx *statefun.Context) error { statefun.MapBy[int]("notes", notes.Type()).Clear(ctx); return nil },
		"holds a value of type":   func(ctx *statefun.Context) error { statefun.Value[bool]("notes").Remove(ctx); return nil },
	} {
		h := handler(t, func(ctx *statefun.Context, _ statefun.Message) error { return use(ctx) })
		if _, err := h.Invoke(t.Context(), toFunction(notesRequest(knowsA, ""))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}
}

func TestAWrongDeclarationOfAMapIsRefused(t *testing.T) {
	for want, s := range map[string]statefun.State{
		"use ExpireAfterWrite":         statefun.MapOf("m", statefun.Bool, statefun.ExpireAfterInvoke(time.Hour)),
		"namespace/name":               statefun.MapOf("m", statefun.Text("/text")),
		"uint64 cannot be a key":       statefun.MapBy[uint64]("m", statefun.Bool),
		"interface {} cannot be a key": statefun.MapBy[any]("m", statefun.Bool),
		"struct {} cannot be a key":    statefun.MapBy[struct{}]("m", statefun.Bool),
		"exported fields":              statefun.MapBy[struct{ _ string }]("m", statefun.Bool),
	} {
		if _, err := statefun.NewHandler(with(s)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}
}

// numbered is a worker's reader of a map with so many entries. It reads only forwards.
type numbered struct{ size, reads, entries int }

func numberedKey(i int) string { return fmt.Sprint(1_000_000 + i) }

func (n *numbered) Get(string) ([]byte, error) { return []byte("v"), nil }

func (n *numbered) Scan(s mapstate.Span, _ bool, visit func(mapstate.Entry) bool) error {
	i := sort.Search(n.size, func(i int) bool { return numberedKey(i) >= s.Start })
	for i < n.size && s.Has(numberedKey(i)) && visit(mapstate.Entry{Key: numberedKey(i), Value: []byte("v")}) {
		i++
	}
	return nil
}

func (n *numbered) ReadMap(read mapstate.Read) (mapstate.View, bool) {
	v, err := new(mapstate.Reader).Read(n, &read)
	n.reads, n.entries = n.reads+1, n.entries+len(v.Entries)
	return v, err == nil
}

func (n *numbered) call(ctx context.Context, h *statefun.Handler, messages int) error {
	r := notesRequest(mapstate.View{}, slices.Repeat([]string{"a"}, messages)...)
	r.Maps = n
	return statefun.InProcess(h)(ctx, r, new(protocol.Answer))
}

func popNote(ctx *statefun.Context, _ statefun.Message) error {
	first, err := notes.Range(ctx, statefun.Range{Limit: 1})
	notes.Remove(ctx, first[0].Key)
	return err
}

func TestDirectReadsDoNotGrowWithWhatTheCallHasDeleted(t *testing.T) {
	queue := &numbered{size: 5000}
	if err := queue.call(t.Context(), handler(t, popNote, notes), 1000); err != nil || queue.entries != 1000 {
		t.Errorf("1,000 pops: %+v, %v", queue, err)
	}
	queue = &numbered{size: 5000}
	err := queue.call(t.Context(), handler(t, func(ctx *statefun.Context, m statefun.Message) error {
		for i := range 1000 {
			notes.Remove(ctx, numberedKey(i))
		}
		return popNote(ctx, m)
	}, notes), 1)
	if err != nil || queue.reads != 10 {
		t.Errorf("a pop behind 1,000 deletions: %+v, %v", queue, err)
	}
}

func TestNothingIsReadOnceTheWorkerHasGivenUpOrTheCallIsOver(t *testing.T) {
	attempt, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	var kept *statefun.Context
	var reader numbered
	err := reader.call(attempt, handler(t, func(ctx *statefun.Context, m statefun.Message) error {
		giveUp()
		kept = ctx.WithContext(context.Background())
		_ = lookUpNote(kept, m)
		return nil
	}, notes), 1)
	if _, late := notes.LookupMany(kept, "b"); !errors.Is(err, context.Canceled) || !errors.Is(late, statefun.ErrOver) || reader.reads > 0 {
		t.Errorf("%d reads; the call: %v; afterwards: %v", reader.reads, err, late)
	}
}

// BenchmarkMap shows that the time of an operation hardly depends on how many the call has made.
func BenchmarkMap(b *testing.B) {
	i := 0
	key := func() string { i++; return numberedKey(i * 7919 % 1_000_003) }
	for name, invoke := range map[string]func(*statefun.Context, statefun.Message) error{
		"lookup": func(ctx *statefun.Context, _ statefun.Message) error {
			_, _, err := notes.Lookup(ctx, key())
			return err
		},
		"set": func(ctx *statefun.Context, _ statefun.Message) error { notes.Set(ctx, key(), "v"); return nil },
		"pop": popNote,
	} {
		for _, n := range []int{1000, 50_000} {
			b.Run(fmt.Sprint(name, "/", n), func(b *testing.B) {
				for b.Loop() {
					if err := (&numbered{size: n}).call(b.Context(), handler(b, invoke, notes), n); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*n), "ns/message")
			})
		}
	}
}

package stored

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// This file has what others see of the application: its output, and its requests to a service.

const outputTopic = "output"

// notes are the file notes.json of an archive.
type notes struct {
	Output map[string][]string // the values of the output topic, by key
	Keys   map[string]string   // the idempotency keys that the bank has got, by path
	Tick   string              // the schedule's first planned time
}

// output reads the output topic from its start, so it also shows what is written twice.
type output struct {
	*reader.Reader
	want map[string][]string
}

func (a *application) readOutput() {
	a.output = &output{reader.Start(a.t, reader.Options{Brokers: a.broker.Addr(), Topics: []string{outputTopic}}), map[string][]string{}}
	maps.Copy(a.output.want, a.notes.Output)
}

func (o *output) values(key string) (values []string) {
	for _, r := range o.Of(outputTopic, key) {
		values = append(values, string(r.Value))
	}
	return values
}

// next waits for the next values of a key, and accepts whatever they are.
func (a *application) next(key string, count int) []string {
	a.t.Helper()
	before := a.output.want[key]
	if !wait.Eventually(a.t.Context(), func() bool { return len(a.output.values(key)) >= len(before)+count }) {
		a.t.Fatalf("the output of %q is %q, want %d more after %q", key, a.output.values(key), count, before)
	}
	values := a.output.values(key)[len(before):][:count]
	a.output.want[key] = slices.Concat(before, values)
	return values
}

// expect waits for the next values of a key, which have to be these.
func (a *application) expect(key string, want ...string) {
	a.t.Helper()
	if got := a.next(key, len(want)); !slices.Equal(got, want) {
		a.t.Errorf("the further output of %q is\n%q, want\n%q", key, got, want)
	}
}

// checkOutput wants no output but the expected one. The workers must have stopped.
func (a *application) checkOutput() {
	a.t.Helper()
	const end = "the end"
	a.send(outputTopic, end, "")
	a.expect(end, "")
	for _, key := range a.output.Keys(outputTopic) {
		if got, want := a.output.values(key), a.output.want[key]; !slices.Equal(got, want) {
			a.t.Errorf("the output of %q is\n%q, want\n%q", key, got, want)
		}
	}
}

// bank is a service that notes the idempotency keys of each path. While it is closed, it declines
// the first request of a path that ends in /declined, never answers the path large, and is too busy
// for all others.
type bank struct {
	closed bool
	mu     sync.Mutex
	keys   map[string]string // joined by spaces
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := strings.TrimPrefix(r.URL.Path, "/")
	isFirst, declines := b.note(path, r.Header.Get("Idempotency-Key")), strings.HasSuffix(path, "/declined")
	switch {
	case !b.closed || declines && !isFirst:
		w.WriteHeader(http.StatusCreated)
	case declines:
		w.WriteHeader(http.StatusPaymentRequired)
	case path == "large":
		<-r.Context().Done()
	default:
		w.WriteHeader(http.StatusTooManyRequests)
	}
}

func (b *bank) note(path, key string) (isFirst bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := strings.Fields(b.keys[path])
	if !slices.Contains(before, key) {
		b.keys[path] = strings.Join(append(before, key), " ")
	}
	return len(before) == 0
}

func (b *bank) keysOf(path string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.keys[path]
}

// noteKey waits until the bank has got a request, and notes its key in the archive.
func (a *application) noteKey(path string) {
	a.t.Helper()
	wait.Until(a.t, "the request "+path, func() bool { return a.bank.keysOf(path) != "" })
	a.notes.Keys[path] = a.bank.keysOf(path)
}

// checkKey wants the bank to have got a request again, with the key that the release gave it.
func (a *application) checkKey(path string) {
	a.t.Helper()
	if got, want := a.bank.keysOf(path), a.notes.Keys[path]; got != want || want == "" {
		a.t.Errorf("the request %s has the idempotency key %q, and had %q", path, got, want)
	}
}

package sdks

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// Our own SDKs have a function for maps, with these commands. A read shows the entries that it has
// found, and is prefetched if its verb ends in "!".
//
//	put MAP KEY VALUE · del MAP KEY · clear MAP · forget
//	get MAP KEY… · range MAP START STOP LIMIT REVERSE        a star is an open bound

// mapKeys has the keys of each map in ascending order, so that the model needs no code of the
// product. A pair is a time in microseconds and a text.
var mapKeys = map[string][]string{
	"texts":   {"", "10", "9", "Z", "a", "aa", strings.Repeat("a", 126), strings.Repeat("a", 127), "ab", "b", "é", "\uff5e", "😀"},
	"numbers": {"-9223372036854775808", "-100", "-10", "-9", "-1", "0", "1", "9", "10", "9007199254740993", "9223372036854775807"},
	"pairs":   {"-62135596800000000/z", "-1/a", "0/", "0/a", "0/aa", "0/b", "1/", "999999/é", "1000000/a", "253402300799999999/a"},
}

var mapNames = []string{"texts", "numbers", "pairs"}

// A mapModel draws commands for one address, and knows what plain maps answer to them.
type mapModel struct {
	random  *rand.Rand
	entries map[[2]string]string // by map and key
	want    []string             // of the step that is being drawn
}

// step draws scripts that are sent at once, so that the worker batches them as they come. They
// begin and end with a read of all entries.
func (m *mapModel) step() step {
	m.want = nil
	scripts := []string{m.readAll()}
	for range 30 {
		commands := make([]string, 1+m.random.IntN(6))
		for i := range commands {
			commands[i] = m.command()
		}
		scripts = append(scripts, strings.Join(commands, ";"))
	}
	scripts = append(scripts, m.readAll())
	return step{send: scripts, want: m.want}
}

func (m *mapModel) readAll() string {
	var commands []string
	for _, name := range mapNames {
		m.expect(name, mapKeys[name], 100)
		commands = append(commands, "range "+name+" * * 100 false")
	}
	return strings.Join(commands, ";")
}

func (m *mapModel) pick(words ...string) string { return words[m.random.IntN(len(words))] }

func (m *mapModel) command() string {
	name := m.pick(mapNames...)
	key := m.pick(mapKeys[name]...)
	switch n := m.random.IntN(200); {
	case n == 0:
		clear(m.entries)
		return "forget"
	case n < 5:
		for _, each := range mapKeys[name] {
			delete(m.entries, [2]string{name, each})
		}
		return "clear " + name
	case n < 35:
		delete(m.entries, [2]string{name, key})
		return "del " + name + " " + key
	case n < 120:
		value := m.pick("", fmt.Sprint(m.random.Uint32()), fmt.Sprint("ü", n))
		m.entries[[2]string{name, key}] = value
		return "put " + name + " " + key + " " + value
	case n < 155:
		keys := []string{key, m.pick(mapKeys[name]...), m.pick(mapKeys[name]...)}[:1+m.random.IntN(3)]
		m.expect(name, keys, len(keys))
		return m.pick("get ", "get! ") + name + " " + strings.Join(keys, " ")
	}
	return m.readRange(name)
}

func (m *mapModel) readRange(name string) string {
	keys := slices.Clone(mapKeys[name])
	start, stop := m.pick("*", m.pick(keys...)), m.pick("*", m.pick(keys...))
	limit, reverse := 1+m.random.IntN(5), m.random.IntN(2) == 0
	from := max(0, slices.Index(keys, start))
	if stop != "*" {
		keys = keys[:max(from, slices.Index(keys, stop))]
	}
	if reverse {
		slices.Reverse(keys[from:])
	}
	m.expect(name, keys[from:], limit)
	return fmt.Sprintf("%s %s %s %s %d %t", m.pick("range", "range!"), name, start, stop, limit, reverse)
}

// expect notes the line that shows the entries of some keys, up to a limit.
func (m *mapModel) expect(name string, keys []string, limit int) {
	line := []string{"found"}
	for _, key := range keys {
		if value, present := m.entries[[2]string{name, key}]; present && len(line) <= limit {
			line = append(line, key+"="+value)
		}
	}
	m.want = append(m.want, strings.Join(line, " "))
}

// A mapStage is an application whose function for maps is served by one of our SDKs at a time.
type mapStage struct {
	stage
	app      *app
	servers  map[string]*function
	serving  atomic.Pointer[function]
	requests atomic.Int64
}

func openMapStage(t *testing.T) *mapStage {
	t.Helper()
	worker, programs := prepare(t)
	sdk, c := sdks.SDK{Name: "maps", Package: "our own SDKs, one at a time"}, startCluster(t, embedded, worker)
	c.createTopics(t, 2, inTopic(sdk), headersTopic(sdk), outTopic(sdk))
	s := &mapStage{stage: stage{sdk: sdk, cluster: c, reader: c.read(t, outTopic(sdk)), want: map[string][]string{}}, servers: map[string]*function{}}
	python := programs[sdks.OwnPython]
	python.Command = []string{python.Command[0], filepath.Join(filepath.Dir(python.Command[1]), "maps.py")}
	for name, program := range map[string]sdks.Program{sdks.Own: programs[sdks.Own], sdks.OwnPython: python} {
		s.servers[name] = fleet(t, []sdks.SDK{sdk}, map[string]sdks.Program{sdk.Name: program})[sdk.Name]
	}
	deployAll(t, s.servers, "1")
	s.serving.Store(s.servers[sdks.Own])
	// Without idle connections, no server can close one under a request, which would be counted twice.
	proxy := httptest.NewServer(&httputil.ReverseProxy{Transport: &http.Transport{DisableKeepAlives: true}, Rewrite: func(r *httputil.ProxyRequest) {
		s.requests.Add(1)
		if body, err := io.ReadAll(r.In.Body); err == nil { // A quick answer would close a body that is still being passed on.
			r.Out.Body = io.NopCloser(bytes.NewReader(body))
		}
		r.SetURL(&url.URL{Scheme: "http", Host: "127.0.0.1:" + s.serving.Load().port})
	}})
	t.Cleanup(proxy.Close)
	text := module(c, sdk.Name, []*function{{sdk: sdk, port: strings.TrimPrefix(proxy.URL, "http://127.0.0.1:")}})
	s.app = newApp(t, c, worker, sdk.Name, strings.ReplaceAll(text, "maps/script", "maps/maps"))
	s.app.start()
	return s
}

// playOn plays a step of an address on one of the SDKs.
func (s *mapStage) playOn(t *testing.T, sdk, name string, st step) {
	t.Helper()
	s.serving.Store(s.servers[sdk])
	if err := s.play(t.Context(), script{name: name, steps: []step{st}}); err != nil {
		t.Fatalf("on the SDK %s: %v", sdk, err)
	}
}

// The SDKs take turns at each address, so each reads and changes what the other has written.
func TestRandomOperationsOfBothSDKsEqualThoseOnASortedMap(t *testing.T) {
	t.Parallel()
	s := openMapStage(t)
	for seed := range uint64(8) {
		model := &mapModel{random: rand.New(rand.NewPCG(seed, 0)), entries: map[[2]string]string{}}
		for _, sdk := range []string{sdks.Own, sdks.OwnPython, sdks.Own, sdks.OwnPython} {
			s.playOn(t, sdk, fmt.Sprint("seed-", seed), model.step())
		}
	}
	s.app.stop()
	if err := s.compareAll(); err != nil {
		t.Error(err)
	}
}

// operate runs a command that changes an address.
func (s *mapStage) operate(t *testing.T, command, id string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), s.app.program, command, "maps/maps/"+id, "--yes", "--admin", s.app.worker.Admin()).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", command, id, err, out)
	}
}

// pileUp pauses an address and sends it scripts. They will be one batch, however they were fetched.
func (s *mapStage) pileUp(t *testing.T, id string, scripts []string) {
	t.Helper()
	s.operate(t, "pause", id)
	if err := s.cluster.send(t.Context(), inTopic(s.sdk), id, scripts...); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "all scripts are pending", func() bool {
		pending, _ := s.app.worker.Metric("statefun_worker_pending_inputs")
		return int(pending) == len(scripts)
	})
	// A later transaction proves that they are committed. Until then, a part of them may be in memory.
	for range 2 {
		s.playOn(t, sdks.Own, "other", step{send: []string{"get numbers 0"}, want: []string{"found"}})
	}
}

func TestAThousandMessagesWithPrefetchTakeTwoRequests(t *testing.T) {
	t.Parallel()
	var puts string
	var reads step
	for n := range 1000 {
		puts += fmt.Sprintf("put numbers %d v%[1]d;", n)
		reads.send, reads.want = append(reads.send, fmt.Sprint("get! numbers ", n)), append(reads.want, fmt.Sprintf("found %d=v%[1]d", n))
	}
	for _, sdk := range []string{sdks.Own, sdks.OwnPython} {
		t.Run(sdk, func(t *testing.T) {
			s := openMapStage(t)
			s.playOn(t, sdk, "batch", step{send: []string{puts + reads.send[0]}, want: reads.want[:1]})
			id := s.id(script{name: "batch"})
			s.pileUp(t, id, reads.send)
			s.expect(id, reads)
			s.serving.Store(s.servers[sdk])
			s.requests.Store(0)
			s.operate(t, "resume", id)
			if err := s.await(t.Context(), []string{id}, nil); err != nil {
				t.Fatal(err)
			}
			if got := s.requests.Load(); got != 2 {
				t.Errorf("the batch has taken %d requests, want 2", got)
			}
			s.app.stop()
		})
	}
}

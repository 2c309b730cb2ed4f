package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	chatCount      = 12
	chatPartitions = 2
	// beyondUsualDrains is longer than the drains of a worker and of a server that know of no steps.
	beyondUsualDrains = 11 * time.Second
)

// TestOnlyACrashRepeatsSteps restarts two workers and two servers of functions, and then kills one of each. Each time, every run has a step under way.
// The module is the generated one, and nobody gives a drain.
func TestOnlyACrashRepeatsSteps(t *testing.T) {
	t.Parallel()
	c := newChats(t, needBroker(t, kafka44))

	c.hold()
	c.drainWorker(0)
	c.drainServer(0)
	time.Sleep(beyondUsualDrains)
	c.release(c.workers[0].child, c.servers[0])
	c.startServer(0)
	c.startWorker(0)

	c.hold()
	c.drainWorker(1)
	c.release(c.workers[1].child)
	c.startWorker(1)

	c.hold()
	c.drainServer(1)
	c.release(c.servers[1])
	c.startServer(1)

	// The repeated request of a killed worker joins its attempt if it reaches the same server, and is paid for again at the other one.
	mayRepeat := c.hold()
	c.workers[0].Kill()
	c.release()
	c.startWorker(0)

	mustRepeat := slices.DeleteFunc(c.hold(), func(q modelQuestion) bool { return q.Server != c.servers[1].PID() })
	c.routes[1].Store(nil)
	c.servers[1].Kill()
	c.release()

	c.check(c.finish(), mayRepeat, mustRepeat)
}

// modelQuestion is one attempt of a step.
type modelQuestion struct {
	Chat, After, Key string
	Turn, Server     int
	answer           string
}

func (q modelQuestion) sameStep(other modelQuestion) bool {
	return q.Chat == other.Chat && q.Turn == other.Turn
}

// paidModel notes each question, and never gives the same answer twice.
type paidModel struct {
	mu     sync.Mutex
	asked  []modelQuestion
	turns  map[string]int  // the highest of each chat
	gate   chan struct{}   // if it is not nil, questions for a new turn wait until it is closed
	held   []modelQuestion // by the gate
	ending bool
}

func (m *paidModel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q modelQuestion
	if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
		panic(http.ErrAbortHandler)
	}
	if gate := m.note(&q); gate != nil {
		select {
		case <-gate:
		case <-r.Context().Done():
		}
	}
	time.Sleep(200 * time.Millisecond) // so that steps are also under way when a worker joins
	_, _ = io.WriteString(w, q.answer)
}

func (m *paidModel) note(q *modelQuestion) (gate chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q.answer = fmt.Sprint("answer-", len(m.asked))
	if m.ending {
		q.answer = "goodbye"
	}
	m.asked = append(m.asked, *q)
	if q.Turn <= m.turns[q.Chat] {
		return nil
	}
	m.turns[q.Chat] = q.Turn
	if m.gate != nil {
		m.held = append(m.held, *q)
	}
	return m.gate
}

// setGate answers the questions that are held.
func (m *paidModel) setGate(gate chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.gate != nil {
		close(m.gate)
	}
	m.gate, m.held = gate, nil
}

func (m *paidModel) questions() (asked, held []modelQuestion) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.asked), slices.Clone(m.held)
}

// chats is the application of testdata/chat.py behind a load balancer.
type chats struct {
	*app
	model                 paidModel
	modelAddress, folders string
	workers               [2]*worker
	servers               [2]*child
	routes                [2]atomic.Pointer[string] // the addresses of the servers that get requests; at most one is nil
}

func newChats(t *testing.T, broker *cluster) *chats {
	c := &chats{app: newApp(t, broker), model: paidModel{turns: map[string]int{}}, folders: t.TempDir()}
	model, balancer := httptest.NewServer(&c.model), httptest.NewServer(http.HandlerFunc(c.balance))
	t.Cleanup(model.Close)
	t.Cleanup(balancer.Close)
	c.modelAddress = model.Listener.Addr().String()
	broker.createTopic(t, c.topic("chats"), chatPartitions)
	broker.createTopic(t, c.topic("transcripts"), 1)

	generate := c.python("module", "--brokers", broker.addr(), "--url", balancer.URL)
	generate.Stderr = t.Output()
	module, err := generate.Output()
	if err != nil {
		t.Fatalf("%s: %v", generate, err)
	}
	c.setModule(string(module), fmt.Sprintf("---\nkind: statefun-kafka.v1/application\nspec: {partitions: %d}\n", chatPartitions))
	c.setSession(wait.Patience)
	for i := range 2 {
		c.startServer(i)
		c.startWorker(i)
	}
	for i, begun := 0, 0; begun < chatCount; i++ {
		if id := fmt.Sprint("chat-", i); int(router.Partition(id, chatPartitions)) == begun%chatPartitions {
			broker.send(t, &kgo.Record{Topic: c.topic("chats"), Key: []byte(id), Value: []byte("{}")})
			begun++
		}
	}
	return c
}

// balance gives each request to any server, so a repeated request cannot count on finding its first attempt.
func (c *chats) balance(w http.ResponseWriter, r *http.Request) {
	// The server closes a body when the answer begins. If the proxy still read it then, it would break the answer off.
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	var address *string
	for address == nil {
		address = c.routes[rand.IntN(len(c.routes))].Load()
	}
	proxy := httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", *address },
		Transport: &http.Transport{DisableKeepAlives: true},
		ErrorLog:  log.New(io.Discard, "", 0),
	}
	proxy.ServeHTTP(w, r)
}

func (c *chats) python(command string, flags ...string) *exec.Cmd {
	interpreter, err := sdks.NewestPython(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	cmd := exec.Command(interpreter, append([]string{"-m", "statefun_kafka", command, "testdata/chat.py"}, flags...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH=../../python/src", "TOPIC_PREFIX="+c.topic(""), "MODEL="+c.modelAddress)
	return cmd
}

func (c *chats) startServer(i int) {
	address := realkafka.FreeAddress(c.t)
	_, port, _ := net.SplitHostPort(address)
	c.servers[i] = startCommand(c.t, "functions", c.python("serve", "--port", port))
	c.servers[i].awaitLine(c.t, "served at")
	c.routes[i].Store(&address)
}

func (c *chats) startWorker(i int) {
	c.worker = fmt.Sprint("worker-", i)
	c.folder = filepath.Join(c.folders, c.worker)
	c.workers[i] = c.startReady()
}

func (c *chats) drainServer(i int) {
	c.routes[i].Store(nil)
	c.servers[i].signal(syscall.SIGTERM)
	c.servers[i].awaitLine(c.t, "stopping")
}

func (c *chats) drainWorker(i int) {
	c.workers[i].signal(syscall.SIGTERM)
	c.workers[i].awaitLine(c.t, "stopping: calls and requests under way may finish")
}

// hold returns when the model holds a question of each chat, and each worker and each server waits for some of them.
func (c *chats) hold() (held []modelQuestion) {
	wait.Until(c.t, "each worker to run a partition", func() bool { return c.workers[0].running() == 1 && c.workers[1].running() == 1 })
	wait.Until(c.t, "each server to run a step", func() bool {
		c.model.setGate(make(chan struct{}))
		wait.WithProgress(c.t, "a question of each chat", func() (int, bool) {
			_, held = c.model.questions()
			return len(held), len(held) == chatCount
		})
		return slices.ContainsFunc(held, func(q modelQuestion) bool { return q.Server != held[0].Server })
	})
	return held
}

// release lets the model answer, and waits for the end of the processes that drain.
func (c *chats) release(draining ...*child) {
	c.model.setGate(nil)
	for _, p := range draining {
		if code := p.exit(c.t); code != 0 {
			c.t.Errorf("%s has ended with code %d; its log is %s", p.Name, code, p.Log)
		}
	}
}

// finish lets the model say goodbye, and returns what each chat has committed.
func (c *chats) finish() map[string][]string {
	c.model.mu.Lock()
	c.model.ending = true
	c.model.mu.Unlock()
	transcripts := map[string][]string{}
	for _, r := range c.cluster.read(c.t, c.topic("transcripts")).AwaitRecords(c.t, chatCount) {
		transcripts[string(r.Key)] = strings.Fields(string(r.Value))
	}
	return transcripts
}

func (c *chats) check(transcripts map[string][]string, mayRepeat, mustRepeat []modelQuestion) {
	asked, _ := c.model.questions()
	byKey, steps := map[string][]modelQuestion{}, 0
	for _, q := range asked {
		byKey[q.Key] = append(byKey[q.Key], q)
		if said := transcripts[q.Chat]; q.Turn >= len(said) || said[q.Turn-1] != q.After {
			c.t.Fatalf("the question %+v follows an answer that its transcript does not have: %q", q, said)
		}
		if first := asked[slices.IndexFunc(asked, q.sameStep)]; first.Key != q.Key {
			c.t.Errorf("the question %+v came again with the key %s", first, q.Key)
		}
	}
	for _, said := range transcripts {
		steps += len(said) - 1
	}
	if len(byKey) != steps {
		c.t.Errorf("%d steps had %d keys, want one for each", steps, len(byKey))
	}
	for _, attempts := range byKey {
		step, least, most := attempts[0], 1, 1
		switch {
		case slices.ContainsFunc(mustRepeat, step.sameStep):
			least, most = 2, 2
		case slices.ContainsFunc(mayRepeat, step.sameStep):
			most = 2
		}
		if len(attempts) < least || len(attempts) > most {
			c.t.Errorf("a step was paid for %d times, want %d to %d: %+v", len(attempts), least, most, attempts)
		}
		if kept := transcripts[step.Chat][step.Turn]; !slices.ContainsFunc(attempts, func(q modelQuestion) bool { return q.answer == kept }) {
			c.t.Errorf("a step has the result %s, which is of none of its attempts: %+v", kept, attempts)
		}
	}
	c.t.Logf("%d steps were paid for %d times; the killed server had %d under way", steps, len(asked), len(mustRepeat))
}

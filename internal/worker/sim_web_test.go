package worker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// simWeb are web clients. They send messages to functions over HTTP, each with a key of its own, and again at any worker until they have the answer. Then they
// ask once more: the answer has to be the same, and that of the one effect.
type simWeb struct {
	s    *sim
	rng  *rand.Rand // of its own, so that worlds without web clients stay as they are
	sent int

	answered atomic.Int64 // requests with status 200

	mu      sync.Mutex
	workers map[string]*Worker // by their names
	open    int
	answers map[string]string // by the id of the message
	repeats int
}

const webIngress = "---\nkind: statefun-kafka.v1/http-ingress\nspec: {listen: \"127.0.0.1:0\", functions: [{function: test/f, valueType: test/command}]}\n"

func newSimWeb(s *sim) *simWeb {
	return &simWeb{s: s, rng: rand.New(rand.NewPCG(s.seed, 9)), workers: map[string]*Worker{}, answers: map[string]string{}}
}

// plug lets clients ask a process that was started.
func (c *simWeb) plug(p *process) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.workers[p.name] = p.worker
}

// load lets some clients send a message.
func (c *simWeb) load(n int) {
	for range n {
		id, a := fmt.Sprint("w", c.sent), c.rng.IntN(simAddresses)
		c.sent++
		c.s.expect(id, a)
		c.mu.Lock()
		c.open++
		c.mu.Unlock()
		go c.client(id, a)
	}
}

// client asks until it has the same answer twice, or the run has failed. Its pauses grow, because each request costs processor time.
func (c *simWeb) client(id string, a int) {
	for answer, pause := "", 10*time.Millisecond; c.s.t.Context().Err() == nil; pause = min(2*pause, time.Second) {
		for name, w := range c.some() {
			status, body := ask(w, id, a)
			if status == http.StatusOK {
				c.answered.Add(1)
			}
			switch {
			case status != http.StatusOK && status != http.StatusAccepted && status < 500:
				c.s.t.Errorf("the web client of %s got status %d from %s: %s", id, status, name, body)
			case status == http.StatusOK && answer != "" && body != answer:
				c.s.t.Errorf("the web client of %s got %s, and then %s from %s", id, answer, body, name)
			}
			if status == http.StatusOK && answer != "" {
				c.end(id, answer)
				return
			}
			if status == http.StatusOK {
				answer, pause = body, 10*time.Millisecond
			}
		}
		time.Sleep(pause) // the pace of the client; nothing waits for it
	}
}

// some are the workers as they are now.
func (c *simWeb) some() map[string]*Worker {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.repeats++
	all := make(map[string]*Worker, len(c.workers))
	for name, w := range c.workers {
		all[name] = w
	}
	return all
}

func (c *simWeb) end(id, answer string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open--
	c.answers[id] = answer
}

// ask sends a message to a worker, as a load balancer would that chooses any.
func ask(w *Worker, id string, a int) (status int, body string) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/http/test/f/"+address(a), strings.NewReader(id))
	r.RemoteAddr = "127.0.0.1:1" // whom the ingress serves without a token
	r.Host = "127.0.0.1"
	r.Header.Set("Content-Type", "application/vnd.test/command")
	r.Header.Set("Idempotency-Key", id)
	r.Header.Set("Prefer", "wait=1")
	answer := httptest.NewRecorder()
	w.Web().ServeHTTP(answer, r)
	if ctx.Err() != nil {
		return http.StatusGatewayTimeout, ""
	}
	return answer.Code, answer.Body.String()
}

// progress counts the answers with status 200, and the clients that still ask.
func (c *simWeb) progress() (answers, open int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int(c.answered.Load()), c.open
}

// check holds the answers against the committed outputs, which have the same values.
func (c *simWeb) check() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, answer := range c.answers {
		if c.s.committed[id] != answer {
			c.s.t.Errorf("the web client of %s got %s, committed is %q", id, answer, c.s.committed[id])
		}
	}
	c.s.tally["web clients: answers"] = len(c.answers)
	c.s.tally["web clients: rounds of requests"] = c.repeats
}

// answerWeb gives a web client what the function has written for its message.
func (r *reply) answerWeb(caller, value string) {
	if to, is := webCaller(caller); is {
		r.send(protocol.Address{Type: to.Type, ID: to.ID}, value)
	}
}

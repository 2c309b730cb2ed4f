package httpout

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// server is a service that answers as its test says, and remembers who asked.
type server struct {
	*httptest.Server
	mu    sync.Mutex
	asked []string // path and key
	tries map[string]int
}

func open(t *testing.T, answer func(w http.ResponseWriter, r *http.Request, try int)) *server {
	t.Helper()
	b := &server{tries: map[string]int{}}
	b.Server = memnet.NewServer(b.handler(answer))
	t.Cleanup(b.Close)
	return b
}

func (b *server) handler(answer func(w http.ResponseWriter, r *http.Request, try int)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		what := fmt.Sprint(r.URL.Path, " ", r.Header.Get("Idempotency-Key"))
		b.mu.Lock()
		b.asked = append(b.asked, what)
		b.tries[what]++
		try := b.tries[what]
		b.mu.Unlock()
		answer(w, r, try)
	}
}

// paths lists what was asked for, in its order.
func (b *server) paths() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []string
	for _, what := range b.asked {
		path, _, _ := strings.Cut(what, " ")
		all = append(all, path)
	}
	return strings.Join(all, " ")
}

func (b *server) calls() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.asked)
}

// drop ends a connection without an answer.
func drop(w http.ResponseWriter) {
	c, _, _ := w.(http.Hijacker).Hijack()
	c.Close()
}

func TestEachStatusIsAnAnswerOrTriedAgain(t *testing.T) {
	for _, c := range []struct {
		first, second int // 0: no answer
		calls         int
		want          string
	}{
		{200, 0, 1, "200"}, {202, 0, 1, "202"}, {301, 0, 1, "301"}, {307, 0, 1, "307"}, {404, 0, 1, "404"}, {409, 0, 1, "409"},
		{0, 201, 2, "201"}, {408, 201, 2, "201"}, {425, 201, 2, "201"}, {429, 201, 2, "201"}, {500, 201, 2, "201"}, {503, 404, 2, "404"},
		{0, 409, 3, "200"},   // the first one may have run still
		{504, 409, 3, "200"}, // also behind a gateway that has given up
		{429, 409, 2, "409"}, // it was sent away
	} {
		virtual.Subtest(t, fmt.Sprint(c.first, " ", c.second), func(t *testing.T) {
			b := open(t, func(w http.ResponseWriter, r *http.Request, try int) {
				status := []int{c.first, c.second, 200}[min(try, 3)-1]
				if status == 0 {
					drop(w)
					return
				}
				w.Header().Set("Location", "/elsewhere")
				w.WriteHeader(status)
			})
			l := start(t, egress(b.URL+"/"))
			l.send("warm", `{"path":"warm"}`) // so that the connection is an old one, which net/http would replace by itself
			l.await(1)
			l.send("ada", `{"path":"a","json":1,"tag":1}`)
			l.await(2)
			calls := strings.Count(b.paths(), "/a")
			if got := l.got("ada"); got != "1="+c.want || calls != c.calls || strings.Contains(b.paths(), "elsewhere") {
				t.Errorf("the answer is %s after the calls %s", got, b.paths())
			}
			b.mu.Lock()
			defer b.mu.Unlock()
			if keys := slices.Compact(slices.DeleteFunc(b.asked, func(s string) bool { return !strings.HasPrefix(s, "/a ") })); len(keys) != 1 {
				t.Errorf("it had the keys %q", keys)
			}
		})
	}
}

// The module's headers are secrets. They reach the service, and nobody else, whatever it does with them.
func TestNobodySeesTheHeadersOfTheModule(t *testing.T) {
	virtual.Test(t, testNobodySeesTheHeadersOfTheModule)
}

func testNobodySeesTheHeadersOfTheModule(t *testing.T) {
	b := open(t, func(w http.ResponseWriter, r *http.Request, try int) {
		if r.Header.Get("Authorization") != "Bearer secret-token" || r.Header.Get("X-Api-Key") != "other-secret" || r.Header.Get("Accept") != "text/csv" {
			t.Errorf("it has the headers %v", r.Header)
		}
		if try == 1 { // no HTTP, which becomes a part of the error
			c, _, _ := w.(http.Hijacker).Hijack()
			fmt.Fprintf(c, "NO/1.1 %s %s\r\n\r\n", r.Header.Get("Authorization"), r.Header.Get("X-Api-Key"))
			c.Close()
			return
		}
		<-r.Context().Done()
	})
	e := egress(b.URL + "/")
	e.Headers = []module.HTTPHeader{{Name: "Authorization", Value: "Bearer secret-token"}, {Name: "X-API-Key", Value: "other-secret"}}
	l := start(t, e)
	l.send("ada", `{"path":"a","headers":{"Accept":"text/csv"}}`)
	seen := ""
	wait.Until(t, "the error of the first attempt", func() bool {
		seen = fmt.Sprintf("%+v", l.opened())
		return strings.Contains(seen, "malformed")
	})
	l.service.Close()
	if seen += l.log.String(); !strings.Contains(seen, "malformed") || strings.Contains(seen, "secret") {
		t.Errorf("operators see %s", seen)
	}
}

func TestAnAnswerThatIsTooLargeSaysWhatTheServiceDid(t *testing.T) {
	virtual.Test(t, testAnAnswerThatIsTooLargeSaysWhatTheServiceDid)
}

func testAnAnswerThatIsTooLargeSaysWhatTheServiceDid(t *testing.T) {
	b := open(t, func(w http.ResponseWriter, r *http.Request, _ int) {
		w.WriteHeader(http.StatusCreated)
		io.WriteString(w, strings.Repeat("a", 101))
	})
	e := egress(b.URL + "/")
	e.MaxAnswerBytes = 100
	l := start(t, e)
	l.send("ada", `{}`)
	l.await(1)
	if a := l.answers[0]; a.Error != "too-large" || a.Status != 201 || a.Text != "" || len(b.asked) != 1 {
		t.Errorf("after %d calls the answer is %+v", len(b.asked), a)
	}
}

// The answer goes through the application's topics, which may take less than the egress allows.
func TestAnAnswerThatFitsNoRecordIsTooLarge(t *testing.T) {
	virtual.Test(t, testAnAnswerThatFitsNoRecordIsTooLarge)
}

func testAnAnswerThatFitsNoRecordIsTooLarge(t *testing.T) {
	b := open(t, func(w http.ResponseWriter, r *http.Request, _ int) {
		io.WriteString(w, strings.Repeat("a", 1<<20))
	})
	e := egress(b.URL + "/")
	e.MaxAnswerBytes = 10 << 20
	l := start(t, e)
	l.send("ada", `{"tag":1}`)
	l.await(1)
	if a := l.answers[0]; l.got("ada") != "1=too-large" || a.Status != 200 || a.Text != "" || a.Headers["content-type"] == "" {
		t.Errorf("the answer is %.1000v", a)
	}
}

func TestARequestWithoutAnAnswerBecomesADeadLetterIfItFails(t *testing.T) {
	virtual.Test(t, testARequestWithoutAnAnswerBecomesADeadLetterIfItFails)
}

func testARequestWithoutAnAnswerBecomesADeadLetterIfItFails(t *testing.T) {
	b := open(t, func(w http.ResponseWriter, r *http.Request, _ int) {
		if r.URL.Path == "/bad" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	l := start(t, egress(b.URL+"/"))
	l.send("ada", `{"path":"good","answer":false}`, `{"path":"bad","answer":false}`, `{"path":`, `{"tag":1}`)
	l.await(3)
	if got := l.got("ada"); got != "1=200" || fmt.Sprint(l.refused) != "[status invalid]" || !strings.Contains(l.payloads[0], `{"path":"bad"`) || b.paths() != "/good /bad /" {
		t.Errorf("after the calls %s there are the answers %s and the dead letters %q %q", b.paths(), got, l.refused, l.payloads)
	}
}

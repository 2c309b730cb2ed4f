package invoker

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// scripted serves plain calls, and answers each bundle with bytes of its own; then it closes the connection.
func scripted(t *testing.T, answer string) *rawServer {
	return serveRaw(t, "tcp", func(s *rawServer, c net.Conn, r *bufio.Reader) {
		for {
			head, request, more := s.readRequest(r)
			if !more {
				return
			}
			if strings.Contains(head, bundleType) {
				_, _ = io.WriteString(c, answer)
				return
			}
			plain := ok("plain " + string(request))
			if _, err := io.WriteString(c, strings.Replace(plain, "\r\n", "\r\nStatefun-Calls: 1\r\n", 1)); err != nil {
				return
			}
		}
	})
}

// bundleOK is the answer to a bundle; length below 0: it ends with the connection.
func bundleOK(length int, frames ...[]byte) string {
	head := "HTTP/1.1 200 OK\r\nContent-Type: " + bundleType + "\r\n"
	if length >= 0 {
		head += fmt.Sprintf("Content-Length: %d\r\n", length)
	}
	return head + "\r\n" + string(bytes.Join(frames, nil))
}

func TestABrokenConnectionFailsOneCallOfABundle(t *testing.T) {
	for name, answer := range map[string]string{
		"between two answers":  bundleOK(100, frame(1, 200, "one")),
		"within an answer":     bundleOK(100, frame(1, 200, "one"), frame(0, 200, "zero")[:13]),
		"within a head":        bundleOK(100, frame(1, 200, "one"), frame(0, 200, "zero")[:5]),
		"the body ends":        bundleOK(15, frame(1, 200, "one")),
		"no length is given":   bundleOK(-1, frame(1, 200, "one")),
		"within a long answer": bundleOK(1<<30, frame(1, 200, "one"), frame(0, 200, strings.Repeat("x", 20<<20))[:1<<20]),
	} {
		t.Run(name, func(t *testing.T) {
			s := scripted(t, answer)
			c := offered(t, s.url(), async(), Shared{Bodies: NewBodies(64 << 20)})
			failed, answered, alone, held := 0, 0, 0, len("plain first")
			for _, o := range together(t, c, "a", "b", "c") {
				held += len(o.body)
				switch {
				case o.err == nil && o.body == "one":
					answered++
				case o.err == nil && strings.HasPrefix(o.body, "plain "):
					alone++
				case o.err != nil && o.err.Kind == KindClosed:
					failed++
				default:
					t.Errorf("%q, %v", o.body, o.err)
				}
			}
			if answered != 1 || failed != 1 || alone != 1 {
				t.Errorf("%d calls were answered, %d failed, %d were sent by themselves, want one of each", answered, failed, alone)
			}
			if got := c.bodies.Held(); got != int64(held) {
				t.Errorf("%d bytes are held, want those of the answers: %d", got, held)
			}
		})
	}
}

func TestCallsGoOnAloneWhenABundleIsNotAnswered(t *testing.T) {
	for name, answer := range map[string]string{
		"400":                          "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n",
		"413":                          "HTTP/1.1 413 Too Large\r\nContent-Length: 3\r\n\r\nno!",
		"503":                          "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 3\r\n\r\nno!",
		"502":                          "HTTP/1.1 502 Bad Gateway\r\nConnection: close\r\n\r\n",
		"a redirect":                   "HTTP/1.1 307 Temporary Redirect\r\nLocation: /elsewhere\r\nContent-Length: 0\r\n\r\n",
		"a plain answer":               ok("x"),
		"an encoded one":               "HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n" + bundleOK(0)[len("HTTP/1.1 200 OK\r\n"):],
		"a number that was not sent":   bundleOK(13, frame(3, 200, "x")),
		"a number that has an answer":  bundleOK(26, frame(0, 200, ""), frame(0, 200, "xx")),
		"a status that is none":        bundleOK(13, frame(0, 0, "x")),
		"a chunk that is none":         "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Type: " + bundleType + "\r\n\r\nxyz\r\n",
		"an answer for the last of it": bundleOK(16, frame(1<<32-1, 200, "last")),
	} {
		t.Run(name, func(t *testing.T) {
			s := scripted(t, answer)
			c := offered(t, s.url(), async(), Shared{})
			for i, o := range together(t, c, "a", "b", "c") {
				if request := string(rune('a' + i)); o.err != nil || o.body != "plain "+request && o.body != "" {
					t.Errorf("call %s: %q, %v", request, o.body, o.err)
				}
			}
			if c.circuit.State() != CircuitClosed {
				t.Error("the circuit has heard of it")
			}
		})
	}
}

func TestAnAnswerWithoutRoomHoldsUpNobody(t *testing.T) {
	large := strings.Repeat("x", 1<<20)
	s := &bundleServer{}
	s.answer = func(r *http.Request, request string) (int, string) {
		if request == "large" {
			return 200, large
		}
		return echoes(r, request)
	}
	bodies := NewBodies(1 << 20)
	c := offered(t, answerWith(t, s.ServeHTTP).URL, async(), Shared{Bodies: bodies})
	bodies.read(1 << 20) // answers that wait to be applied
	done := make(chan []result)
	go func() { done <- together(t, c, "a", "large", "b") }()
	wait.Until(t, "the large call by itself", func() bool { return s.plain.Load() >= 2 })
	bodies.Applied(1 << 20)
	want(t, <-done, "to a", large, "to b")
}

// FuzzBundleAnswer reads what may be the answers of three calls: each call gets one answer at most.
func FuzzBundleAnswer(f *testing.F) {
	f.Add(slices.Concat(frame(2, 200, "two"), frame(0, 500, "zero"), frame(1, 200, "")))
	f.Add(frame(0, 200, "zero")[:13])
	f.Add([]byte("\x00\x00\x00\x01\x00\x00\x00\xc8\xff\xff\xff\xff"))
	c, err := New(endpointAt("http://127.0.0.1:1", async()), Shared{Bodies: NewBodies(1 << 20)})
	if err != nil {
		f.Fatal(err)
	}
	tg, err := c.target(greeter)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		near, far := net.Pipe()
		defer near.Close()
		defer far.Close()
		cn := &conn{raw: near, wire: near}
		cn.answer.keepAlive = true
		cn.answer.body = body{r: bufio.NewReader(bytes.NewReader(content)), left: int64(len(content)), ended: len(content) == 0}
		var times [3]int
		b := &Bundle{caller: c, target: tg, calls: 3, unsettled: 3, deliver: func(outcomes []Outcome) {
			for _, o := range outcomes {
				times[o.Number]++
				c.bodies.Applied(len(o.Body))
			}
		}}
		err := b.readAnswers(cn, time.Time{})
		b.flush()
		for i, n := range times {
			if n > 1 || n == 0 && err == nil {
				t.Errorf("call %d has %d answers, with the error %v", i, n, err)
			}
		}
		if held := c.bodies.Held(); held != 0 {
			t.Fatalf("%d bytes are held", held)
		}
	})
}

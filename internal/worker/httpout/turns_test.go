package httpout

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
)

func succeed(http.ResponseWriter, *http.Request, int) {}

var twentyASecond = with(func(e *module.HTTPEgress) { e.PerSecond = 20 })

// sendMany lets n addresses in four partitions send one request each, whose path is the name of the group.
func (l *loop) sendMany(group, share string, n int) {
	for i := range n {
		l.sendAt(time.Now(), int32(i%4), fmt.Sprint(group, i), fmt.Sprintf(`{"path":%q,"share":%q}`, group, share))
	}
}

func (l *loop) openFour() {
	for p := range int32(4) {
		l.open(p)
	}
	pass(0)
}

// timeFor lets time pass until the service has got n requests for a path, and returns how long that took.
func (b *server) timeFor(path string, n int) time.Duration {
	began := time.Now()
	for strings.Count(b.paths(), path) < n && time.Since(began) < 2*time.Minute {
		pass(50 * time.Millisecond)
	}
	return time.Since(began)
}

func TestAFloodOfOneShareAtMostDoublesTheWaitOfOthers(t *testing.T) {
	const without = 8 * time.Second // for 160 requests at 20 a second
	for name, c := range map[string]struct {
		flood, others string // their shares
		want          time.Duration
	}{
		"the others are one share": {"big", "small", 2 * without},
		"the others have no share": {"big", "", without + 50*time.Millisecond},
		"the flood has no share":   {"", "", time.Minute + without},
	} {
		t.Run(name, func(t *testing.T) {
			inTime(t, twentyASecond, nil, succeed, func(b *server, l *loop) {
				l.openFour()
				l.sendMany("flood", c.flood, 1201)
				pass(0)
				l.sendMany("other", c.others, 160)
				if took := b.timeFor("/other", 160); took != c.want {
					t.Errorf("the others took %v, want %v", took, c.want)
				}
			})
		})
	}
}

func TestAShareThatIsAloneGetsEverything(t *testing.T) {
	inTime(t, usual, nil, func(http.ResponseWriter, *http.Request, int) { time.Sleep(time.Second) }, func(_ *server, l *loop) {
		l.openFour()
		l.sendMany("flood", "big", 320)
		pass(10 * time.Second)
		if n := l.ended(); n != 320 {
			t.Errorf("%d requests have an answer, want 32 at once for ten seconds", n)
		}
	})
}

// A busy service refuses requests of all shares, so their repeats have to take turns too.
func TestTheRepeatsOfAShareHaveOneTurn(t *testing.T) {
	inTime(t, usual, nil, func(w http.ResponseWriter, _ *http.Request, try int) {
		time.Sleep(10 * time.Millisecond)
		if try == 1 {
			w.Header().Set("Retry-After", "10")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}, func(b *server, l *loop) {
		l.openFour()
		l.sendMany("flood", "big", 30)
		pass(time.Millisecond)
		l.sendMany("other", "small", 1)
		pass(time.Second)
		l.workers.Store(32) // one request at a time, so that they arrive in the order in which they begin
		pass(time.Minute)
		if repeats := strings.Fields(b.paths())[31:]; len(repeats) != 31 || !slices.Contains(repeats[:3], "/other") {
			t.Errorf("the repeats are %v, want the other share among the first three", repeats)
		}
	})
}

func TestASmallShareIsFoundBehindALargeOneAfterARestart(t *testing.T) {
	const requests = 100_000
	var before uint64
	inTime(t, twentyASecond, func(_ *server, l *loop) {
		body := fmt.Sprintf(`{"path":"flood","share":%q,"text":%q}`, strings.Repeat("b", 256), strings.Repeat("x", 200))
		for i := range requests {
			l.send(fmt.Sprint("customer-", i), body)
		}
		l.send("ada", `{"path":"other","share":"small","tag":1}`)
		before = heapBytes()
	}, succeed, func(b *server, l *loop) {
		pass(100 * time.Millisecond)
		if l.got("ada") != "1=200" {
			t.Errorf("the small share still waits after the requests %s", b.paths())
		}
		each := (heapBytes() - before) / requests
		t.Logf("a request with its address takes %d bytes", each)
		if each > 350 { // less than its share and its body
			t.Errorf("a request takes %d bytes, want 350 at most", each)
		}
	})
}

func TestOperatorsSeeAndSelectShares(t *testing.T) {
	inTime(t, with(func(e *module.HTTPEgress) { e.Paused = true }), nil, succeed, func(_ *server, l *loop) {
		for _, share := range []string{"a", "b", "", "a"} {
			l.send("ada", fmt.Sprintf(`{"share":%q}`, share))
			pass(time.Second)
		}
		for share, want := range map[string]string{"": "a,b,,a,", "a": "a,a,", "b": "b,", "c": ""} {
			some, err := l.service.Open(l.t.Context(), Selection{Share: share})
			got := ""
			for _, o := range some {
				got += o.Share + ","
			}
			if err != nil || got != want {
				t.Errorf("the share %q selects %q, error %v, want %q", share, got, err, want)
			}
		}
	})
}

// Addresses mix shares while attempts fail, transactions abort and operators retry. Each request is answered once, in the order of its address,
// and nothing is kept of a share afterwards.
func TestSharesKeepOrderAndLoseNothing(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			e := with(func(e *module.HTTPEgress) { e.Concurrent, e.PerSecond = 1+random.IntN(8), 20 })
			inTime(t, e, nil, func(w http.ResponseWriter, r *http.Request, try int) {
				time.Sleep(20 * time.Millisecond)
				if fmt.Sprint(try) <= r.URL.Query().Get("failures") {
					w.WriteHeader(http.StatusInternalServerError)
				}
			}, func(b *server, l *loop) {
				sent := l.sendAtRandom(random)
				pass(30 * time.Minute)
				for id, want := range sent {
					checkOrder(t, b, l, id, want)
				}
				checkNoShareIsKept(t, l)
			})
		})
	}
}

// sendAtRandom returns the answers that each address has to get.
func (l *loop) sendAtRandom(random *rand.Rand) map[string][]string {
	l.openFour()
	sent := map[string][]string{}
	for i := range 150 {
		n := random.Int32N(12)
		id, share, failures := fmt.Sprint("c", n), []string{"", "a", "a", "b", "c"}[random.IntN(5)], max(random.IntN(8)-5, 0)
		l.sendAt(time.Now(), n%4, id, fmt.Sprintf(`{"path":"%s/%03d?failures=%d","share":%q,"tag":%d}`, id, i, failures, share, i))
		sent[id] = append(sent[id], fmt.Sprint(i, "=200"))
		pass(time.Duration(random.IntN(30)) * time.Millisecond)
		switch random.IntN(15) {
		case 0:
			l.open(random.Int32N(4))
		case 1:
			if some, _ := l.service.Open(l.t.Context(), Selection{}); len(some) > 0 {
				_ = l.service.Retry(l.t.Context(), some[random.IntN(len(some))].ID, false) // it is refused if the request waits for an earlier one
			}
		}
	}
	return sent
}

func checkOrder(t *testing.T, b *server, l *loop, id string, want []string) {
	t.Helper()
	if got := l.got(id); got != strings.Join(want, " ") {
		t.Errorf("%s got %s, want %s", id, got, want)
	}
	made := slices.DeleteFunc(strings.Fields(b.paths()), func(path string) bool { return !strings.HasPrefix(path, "/"+id+"/") })
	if !slices.IsSorted(made) || len(slices.Compact(slices.Clone(made))) != len(want) {
		t.Errorf("the service got %v, want %d requests in their order", made, len(want))
	}
}

func checkNoShareIsKept(t *testing.T, l *loop) {
	t.Helper()
	s, kept := l.service, 0
	err := s.ask(l.t.Context(), func() {
		kept = len(s.fresh.shared) + len(s.again.shared) + len(s.failed.shared)
		for _, feed := range s.feeds {
			kept += len(feed.shares)
		}
	})
	if err != nil || kept > 0 {
		t.Errorf("%d entries of shares are kept, error %v", kept, err)
	}
}

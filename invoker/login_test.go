package invoker

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/login"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// issuer is a token server whose latest token is the only valid one.
type issuer struct {
	Shared
	latest atomic.Int64
	takes  time.Duration
}

func newIssuer(t *testing.T) *issuer {
	i := &issuer{}
	url := inMemoryAt(t, func(w http.ResponseWriter, _ *http.Request) {
		<-time.After(i.takes)
		i.latest.Add(1)
		fmt.Fprintf(w, `{"access_token": %q, "expires_in": 3600}`, i.token())
	})
	l := login.New(login.Config{Name: "example/*", TokenURL: url, ClientID: "id", ClientSecret: "secret"}, login.Options{Dial: memnet.Dial})
	t.Cleanup(l.Close)
	i.Shared = Shared{Dial: memnet.Dial, Login: login.SlotOf(l)}
	return i
}

func (i *issuer) token() string {
	return fmt.Sprint("sesame-", strings.Repeat("open", 200), i.latest.Load())
}

// guard lets only requests with the valid token through.
func (i *issuer) guard(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer "+i.token() {
			http.Error(w, "not valid: "+r.Header.Get("Authorization"), http.StatusUnauthorized)
			return
		}
		next(w, r)
	}
}

func inMemoryAt(t *testing.T, h http.HandlerFunc) string {
	s := memnet.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func TestARevokedTokenIsRenewedForCallsBundlesAndRehearsals(t *testing.T) {
	onVirtualClock(func(t *testing.T) {
		i, server := newIssuer(t), &bundleServer{answer: echoes}
		c := offered(t, inMemoryAt(t, i.guard(server.ServeHTTP)), async(), i.Shared)
		i.latest.Add(1)
		call(t, c, "to request")
		i.latest.Add(1)
		want(t, together(t, c, "a", "b", "c"), "to a", "to b", "to c")
		want(t, together(t, c, "d", "e"), "to d", "to e")
		<-time.After(time.Minute)
		i.latest.Add(1)
		if _, err := c.Rehearse(t.Context(), greeter, []byte("f")); err != nil || server.bundles.Load() != 1 || c.Circuit().Open() {
			t.Errorf("%d bundles were let through, and the rehearsal has the error %v", server.bundles.Load(), err)
		}
	})(t)
}

func TestASecond401OpensTheCircuit(t *testing.T) {
	onVirtualClock(func(t *testing.T) {
		var requests atomic.Int64
		c := callerWith(t, endpointAt(inMemoryAt(t, func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			http.Error(w, "not valid: "+r.Header.Get("Authorization"), http.StatusUnauthorized)
		}), async()), newIssuer(t).Shared)
		e := fails(t, c, KindLogin)
		if !e.Down || !c.Circuit().Open() || requests.Load() != 2 || strings.Contains(e.Error(), "sesame") || !strings.Contains(e.Error(), "not valid: Bearer [hidden]") {
			t.Errorf("after %d requests: %+v", requests.Load(), *e)
		}
	})(t)
}

func TestA401WithoutALoginOpensTheCircuitAndSaysWhatToAdd(t *testing.T) {
	onVirtualClock(func(t *testing.T) {
		c := callerWith(t, endpointAt(inMemoryAt(t, newIssuer(t).guard(echo)), okhttp()), Shared{Dial: memnet.Dial})
		if e := fails(t, c, KindLogin); !e.Down || !c.Circuit().Open() || !strings.Contains(e.Error(), "statefun-kafka.v1/login") {
			t.Error(e)
		}
	})(t)
}

func TestASlowTokenServerUsesUpNoTimeOfACall(t *testing.T) {
	onVirtualClock(func(t *testing.T) {
		i := newIssuer(t)
		i.takes = 5 * time.Second
		var requests atomic.Int64
		e := endpointAt(inMemoryAt(t, i.guard(func(w http.ResponseWriter, r *http.Request) {
			if requests.Add(1) == 1 {
				w.WriteHeader(http.StatusInternalServerError)
			}
			echo(w, r)
		})), within(time.Second, async()))
		e.MaxAttempts = 2
		c := callerWith(t, e, i.Shared)
		call(t, c, "request")
		i.latest.Add(1)
		call(t, c, "request")
	})(t)
}

func TestATokenFollowsARedirectOnlyAtItsOwnHost(t *testing.T) {
	onVirtualClock(func(t *testing.T) {
		i := newIssuer(t)
		other := inMemoryAt(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" {
				t.Error("another host has got the token")
			}
			w.WriteHeader(http.StatusUnauthorized)
		})
		url := inMemoryAt(t, i.guard(func(w http.ResponseWriter, r *http.Request) {
			if to := map[string]string{"/near": "/", "/far": other}[r.URL.Path]; to != "" {
				http.Redirect(w, r, to, http.StatusTemporaryRedirect)
				return
			}
			echo(w, r)
		}))
		call(t, callerWith(t, endpointAt(url+"/near", okhttp()), i.Shared), "request")
		if e := fails(t, callerWith(t, endpointAt(url+"/far", okhttp()), i.Shared), KindLogin); !errors.Is(e, errElsewhere) {
			t.Error(e)
		}
	})(t)
}

func TestNoOutcomeHasATokenThatTheFunctionRepeats(t *testing.T) {
	onVirtualClock(func(t *testing.T) {
		statuses := map[string]int{"keeps": 200, "fails": 500, "invalid": 422, "forbids": 403}
		server := &bundleServer{answer: func(r *http.Request, request string) (int, string) {
			if status := statuses[request]; status != 0 {
				return status, "with " + r.Header.Get("Authorization")
			}
			return 200, "well"
		}}
		c := offered(t, inMemoryAt(t, server.ServeHTTP), async(), newIssuer(t).Shared)
		for n, o := range together(t, c, "keeps", "fails", "invalid", "forbids") {
			e, failed := errors.AsType[*Error](o.err)
			if !failed || e.Down || strings.Contains(e.Error()+e.Reason, "sesame") || n == 0 && !errors.Is(e, errHasToken) {
				t.Errorf("call %d: %.40q, %v", n, o.body, o.err)
			}
		}
	})(t)
}

func TestA403RenewsAnOldTokenWithoutAnEndForCallsAndBundles(t *testing.T) {
	onVirtualClock(func(t *testing.T) {
		var last atomic.Int64
		tokens := inMemoryAt(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"access_token": "%d"}`, last.Add(1)) })
		l, server := login.New(login.Config{TokenURL: tokens}, login.Options{Dial: memnet.Dial}), &bundleServer{answer: echoes}
		t.Cleanup(l.Close)
		c := offered(t, inMemoryAt(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != fmt.Sprint("Bearer ", last.Load()) {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			server.ServeHTTP(w, r)
		}), async(), Shared{Dial: memnet.Dial, Login: login.SlotOf(l)})
		<-time.After(2 * time.Minute)
		last.Add(1)
		call(t, c, "to request")
		<-time.After(2 * time.Minute)
		call(t, c, "to request")
		last.Add(1)
		want(t, together(t, c, "a", "b"), "to a", "to b")
	})(t)
}

func TestA404RenewsAnOldTokenWithoutAnEndForLaterCalls(t *testing.T) {
	onVirtualClock(func(t *testing.T) {
		var last atomic.Int64
		tokens := inMemoryAt(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"access_token": "%d"}`, last.Add(1)) })
		l, server := login.New(login.Config{TokenURL: tokens}, login.Options{Dial: memnet.Dial}), &bundleServer{answer: echoes}
		t.Cleanup(l.Close)
		c := offered(t, inMemoryAt(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != fmt.Sprint("Bearer ", last.Load()) {
				w.WriteHeader(http.StatusNotFound)
				return
			}
			server.ServeHTTP(w, r)
		}), async(), Shared{Dial: memnet.Dial, Login: login.SlotOf(l)})
		<-time.After(2 * time.Minute)
		last.Add(1)
		_, _ = c.Call(t.Context(), anybody, []byte("request"), nil) // this one may fail
		<-time.After(time.Second)
		call(t, c, "to request")
	})(t)
}

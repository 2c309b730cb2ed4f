package login

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// numbered is a token server that gives out the tokens 1, 2 and so on, with further fields in each answer.
func numbered(last *atomic.Int64, fields string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"access_token": "%d"%s}`, last.Add(1), fields)
	}
}

func TestAWrongSecretIsNamedThoughOtherStylesGet422(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := at(t, func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(map[bool]int{true: 422, false: 401}[r.FormValue("client_secret") == ""])
		})
		if _, err := l.Token(t.Context()); !strings.Contains(fmt.Sprint(err), "401: check clientId") {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestATokenServerGetsResourcesParametersAndThePresentCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authority := certs.NewAuthority(t)
		s := memnet.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			const form = "account=a%26b&client_id=shop&grant_type=account_credentials&resource=urn%3Aa&resource=urn%3Ab"
			if body, _ := io.ReadAll(r.Body); string(body) != form || r.Header.Get("Authorization") != "" {
				t.Errorf("asked with %s and %v", body, r.Header)
			}
			fmt.Fprintf(w, `{"access_token": %q, "expires_in": 60}`, r.TLS.PeerCertificates[0].Subject.CommonName)
		}))
		s.TLS = &tls.Config{Certificates: authority.Issue(t, certs.Request{}).TLS(), ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: authority.Pool()}
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		s.StartTLS()
		defer s.Close()
		first, second := authority.Issue(t, certs.Request{Name: "first"}), authority.Issue(t, certs.Request{Name: "second"})
		l := New(ConfigOf(&module.Login{
			TokenURL: s.URL, ClientID: "shop", Resource: "urn:a urn:b", Parameters: map[string]string{"grant_type": "account_credentials", "account": "a&b"},
			TrustCACerts: authority.File, ClientCert: first.CertFile, ClientKey: first.KeyFile,
		}), Options{Dial: memnet.Dial})
		defer l.Close()
		want(t, l, "Bearer first")
		if os.Rename(second.CertFile, first.CertFile) != nil || os.Rename(second.KeyFile, first.KeyFile) != nil {
			t.Fatal("the certificate cannot be replaced")
		}
		pass(50 * time.Second)
		want(t, l, "Bearer second")
	})
}

func TestATokenWithoutAnEndIsKeptUntilItIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := at(t, numbered(new(atomic.Int64), ""))
		want(t, l, "Bearer 1")
		pass(24 * time.Hour)
		want(t, l, "Bearer 1")
		if err := l.Do(t.Context(), func(t *Token, _ time.Duration) bool { return t.secret == "1" }); err != nil {
			t.Error(err)
		}
		want(t, l, "Bearer 2")
	})
}

func TestATokenServerGetsThePauseThatItAsksFor(t *testing.T) {
	for _, c := range []struct {
		status int
		header map[string]string
		pause  time.Duration
	}{
		{429, map[string]string{"Retry-After": "60"}, time.Minute},
		{403, map[string]string{"Retry-After": "60"}, time.Minute},
		{503, map[string]string{"Retry-After": "Mon, 02 Jun 2025 10:02:00 GMT", "Date": "Mon, 02 Jun 2025 10:00:00 GMT"}, 2 * time.Minute},
		{429, map[string]string{"X-Rate-Limit-Remaining": "0", "X-Rate-Limit-Reset": "45"}, 45 * time.Second},
		{429, map[string]string{"Retry-After": "9999999"}, longestHold},
	} {
		synctest.Test(t, func(t *testing.T) {
			var asked atomic.Int64
			l := at(t, func(w http.ResponseWriter, _ *http.Request) {
				for name, value := range c.header {
					w.Header().Set(name, value)
				}
				if asked.Add(1) == 1 {
					w.WriteHeader(c.status)
				}
				fmt.Fprint(w, `{"access_token": "t"}`)
			})
			l.Start()
			pass(c.pause - time.Second)
			if _, err := l.Token(t.Context()); asked.Load() != 1 || !strings.Contains(fmt.Sprint(err), "wants no request until 2000-") {
				t.Errorf("%v: %d requests, and the error %v", c, asked.Load(), err)
			}
			pass(2 * time.Second)
			want(t, l, "Bearer t")
		})
	}
}

func TestWorkersThatRevokeEachOthersTokensGoOnAndSaySo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const seconds = 120
		var last atomic.Int64
		var all sync.WaitGroup
		work := func(l *Login) {
			served := time.Now()
			for end := served.Add(seconds * time.Second); time.Now().Before(end); pass(100 * time.Millisecond) {
				if l.Do(t.Context(), func(t *Token, _ time.Duration) bool { return t.secret != fmt.Sprint(last.Load()) }) == nil {
					served = time.Now()
				}
				if time.Since(served) > 5*time.Second {
					t.Error("a worker has made no request for five seconds")
					return
				}
			}
			during := l.oftenRevoked()
			pass(revokedWithin)
			if !during || l.oftenRevoked() {
				t.Errorf("the cause is shown: %v, and afterwards: %v", during, l.oftenRevoked())
			}
		}
		for range 2 {
			l := at(t, numbered(&last, `, "expires_in": 3600`))
			all.Go(func() { work(l) })
			pass(30 * time.Millisecond)
		}
		all.Wait()
		if last.Load() > 2*(seconds+3) {
			t.Errorf("%d tokens in %d seconds", last.Load(), seconds)
		}
	})
}

func TestAPathThatIsAlwaysRefusedIsNoRevocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last atomic.Int64
		l := at(t, numbered(&last, `, "expires_in": 3600`))
		for i := range 300 {
			_ = l.Do(t.Context(), func(*Token, time.Duration) bool { return i%2 == 0 })
			pass(time.Second)
		}
		if l.oftenRevoked() || last.Load() > 17 {
			t.Errorf("%d tokens in five minutes; taken for revoked: %v", last.Load(), l.oftenRevoked())
		}
	})
}

func TestTheEndOfATokenIsFoundUnderOtherNames(t *testing.T) {
	fields := []string{`"expiresIn": 900`, `"expires": "900"`, `"expires_on": "1750000900"`, `"expiresAt": 1750000900000`, `"expires_at": "2025-06-15T15:21:40Z"`}
	for _, field := range fields {
		c := Client{Now: func() time.Time { return time.Unix(1750000000, 0) }}
		if _, life, err := c.granted([]byte(`{"access_token": "t", ` + field + `}`)); err != nil || life != 15*time.Minute {
			t.Errorf("%s: the token lives for %v: %v", field, life, err)
		}
	}
}

func TestAFailedRequestRenewsOnlyAnOldTokenWithoutAnEnd(t *testing.T) {
	for status, renewals := range map[int]int64{302: 1, 400: 1, 404: 1, 500: 1, 0: 0, 200: 0, 304: 0, 429: 0, 503: 0} {
		for fields, fetches := range map[string]int64{"": 1 + renewals, `, "expires_in": 3600`: 1} {
			synctest.Test(t, func(t *testing.T) {
				var last atomic.Int64
				l := at(t, numbered(&last, fields))
				want(t, l, "Bearer 1")
				first := l.Ready()
				for range 100 {
					l.Answered(first, status)
					l.Answered(l.Ready(), status)
					pass(time.Second)
				}
				if last.Load() != fetches {
					t.Errorf("status %d%s: %d fetches, want %d", status, fields, last.Load(), fetches)
				}
			})
		}
	}
}

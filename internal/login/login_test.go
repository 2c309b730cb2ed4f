package login

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/leaks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// The secret has the characters over which token servers disagree.
const secret = "a+b/c%d~e f"

// at returns a log-in at a token server in memory.
func at(t *testing.T, server http.HandlerFunc) *Login {
	s := memnet.NewServer(server)
	spec := &module.Login{For: []string{"shop/*"}, TokenURL: s.URL + "/token?key=hush", ClientID: "shop", ClientSecret: secret, Scope: "a b", Audience: "bank"}
	l := New(ConfigOf(spec), Options{Dial: memnet.Dial})
	t.Cleanup(func() {
		l.Close()
		s.Close()
	})
	return l
}

func want(t *testing.T, l *Login, value string) {
	t.Helper()
	if got, err := l.Token(t.Context()); err != nil || got.Value != value {
		t.Fatalf("token %+v, error %v; want %q", got, err, value)
	}
}

func pass(d time.Duration) { <-time.After(d) }

func TestTheSecretIsSentInTheStyleThatTheServerTakes(t *testing.T) {
	basic := func(r *http.Request) string { _, password, _ := r.BasicAuth(); return password }
	for name, c := range map[string]struct {
		takes func(*http.Request) bool
		asked int64
	}{
		"as in RFC 6749": {func(r *http.Request) bool {
			return basic(r) == "a%2Bb%2Fc%25d~e%20f" && !r.PostForm.Has("client_secret")
		}, 1},
		"only in the form": {func(r *http.Request) bool { return basic(r) == "" && r.PostForm.Get("client_secret") == secret }, 2},
		"not decoded":      {func(r *http.Request) bool { return basic(r) == secret }, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			var asked atomic.Int64
			l := at(t, func(w http.ResponseWriter, r *http.Request) {
				asked.Add(1)
				if r.FormValue("grant_type") != "client_credentials" || r.FormValue("scope") != "a b" || r.FormValue("audience") != "bank" || !c.takes(r) {
					http.Error(w, `{"error": "invalid_client"}`, http.StatusUnauthorized)
					return
				}
				fmt.Fprint(w, `{"access_token": "t", "expires_in": 60}`)
			})
			want(t, l, "Bearer t")
			pass(50 * time.Second)
			if asked.Load() != c.asked+1 {
				t.Errorf("%s: %d requests for two tokens, want %d", name, asked.Load(), c.asked+1)
			}
		})
	}
}

func TestTheErrorIsThatOfTheStyleThatGotFurthest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := at(t, func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("client_secret") == secret {
				http.Error(w, `{"error": "invalid_request"}`, http.StatusBadRequest)
				return
			}
			http.Error(w, `{"error": "invalid_client"}`, http.StatusUnauthorized)
		})
		if _, err := l.Token(t.Context()); !strings.Contains(fmt.Sprint(err), `"invalid_request": check scope and audience`) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestEachRefusalOfBasicLeadsToTheNextStyle(t *testing.T) {
	for status, body := range map[int]string{
		403: "<html>", 400: `{"errorCode": "invalid_client"}`, 200: `{"error": "invalid_client"}`, 422: `{"detail": []}`, 404: "", 412: "", 500: "<html>",
	} {
		synctest.Test(t, func(t *testing.T) {
			want(t, at(t, func(w http.ResponseWriter, r *http.Request) {
				if r.FormValue("client_secret") != secret {
					http.Error(w, body, status)
					return
				}
				fmt.Fprint(w, `{"access_token": "t"}`)
			}), "Bearer t")
		})
	}
}

func TestAServerWithoutAnAnswerGetsAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := at(t, func(_ http.ResponseWriter, r *http.Request) {
			_ = r.ParseForm() // or the server does not notice that the client has gone
			<-r.Context().Done()
		})
		if _, err := l.Token(t.Context()); !strings.Contains(fmt.Sprint(err), "no firewall is in the way") {
			t.Errorf("the error is %v", err)
		}
	})
	if advice := adviceFor(&NoAnswer{&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}}); !strings.Contains(advice, "SSL_CERT_DIR") {
		t.Errorf("the advice for an unknown authority is %q", advice)
	}
}

func TestTheFailureOfASetNamesEachLoginWithoutAToken(t *testing.T) {
	folder := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		m, s := &module.Module{}, NewSet(Options{})
		defer s.Close()
		for _, name := range []string{"bank", "mail"} {
			m.HTTPEgresses = append(m.HTTPEgresses, module.HTTPEgress{ID: module.TypeName{Namespace: "shop", Name: name}})
			m.Logins = append(m.Logins, module.Login{For: []string{"shop/" + name}, TokenFile: filepath.Join(folder, name)})
		}
		s.Apply(m)
		synctest.Wait()
		if text := fmt.Sprint(s.Failure()); !strings.HasPrefix(text, "the log-in for shop/bank") || !strings.Contains(text, "; the log-in for shop/mail") {
			t.Errorf("the failure is %q", text)
		}
	})
}

func TestAnswersOfTokenServers(t *testing.T) {
	for answer, life := range map[string]time.Duration{
		`{"access_token": "t", "token_type": "Bearer", "expires_in": 3599, "ext_expires_in": 3599}`: 3599 * time.Second,
		`{"access_token": "t", "token_type": "bearer", "expires_in": "300"}`:                        300 * time.Second,
		"\ufeff" + `{"access_token": "t", "token_type": "BearerToken", "expires_in": 90.0}`:         90 * time.Second,
		`{"access_token": "t", "expires_in": 1e300}`:                                                longestLife,
		`{"access_token": "t", "expires_in": ""}`:                                                   UntilRefused,
		`{"access_token": "t", "expires_in": null}`:                                                 UntilRefused,
		`{"access_token": "t", "expires_in": 0}`:                                                    UntilRefused,
		`{"access_token": "t", "error": "none"}`:                                                    UntilRefused,
		`{"access_token": "t"}`:                                                                     UntilRefused,
	} {
		synctest.Test(t, func(t *testing.T) {
			l := at(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, answer) })
			want(t, l, "Bearer t")
			if got := time.Until(l.Ready().expires); (got - life).Abs() > time.Second {
				t.Errorf("%s: the token is used for %s, want %s", answer, got, life)
			}
		})
	}
}

func TestAFailureSaysWhatToCheckAndHasNoSecret(t *testing.T) {
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{401, `{"error": "invalid_client", "error_description": "hush", "error_codes": [7000215]}`, `401 "invalid_client" (AADSTS7000215): check clientId`},
		{400, `{"error": "` + secret + ` is not hush"}`, "400: check clientId"},
		{400, `{"error": "invalid_scope"}`, `"invalid_scope": check scope and audience`},
		{404, "hush", "404: check tokenUrl"},
		{200, "\n<!DOCTYPE html>hush", "200 and a web page: check tokenUrl, which has to be the token endpoint"},
		{403, "<html>hush", "403 and a web page: check tokenUrl"},
		{403, `{"error": "access_denied"}`, `403 "access_denied": check scope and audience`},
		{400, `{"errorCode": "invalid_client", "errorSummary": "hush"}`, `400 "invalid_client": check clientId`},
		{200, `{"ok": false, "error": "bad_client_secret"}`, `200 "bad_client_secret": check clientId`},
		{200, `{"error": "` + secret + ` is not hush"}`, "200: check clientId"},
		{200, `{"token": "hush"}`, "not JSON with an access_token"},
		{200, `{"access_token": "hush\r\nX-Other: 1"}`, "a line break"},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := at(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, c.body, c.status) })
			_, err := l.Token(t.Context())
			if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "hush") || l.Failure() == nil {
				t.Errorf("the error is %q, want one with %q", text, c.want)
			}
		})
	}
}

func TestATokenOutlastsAShortOutageAndIsNotUsedAfterItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		l := at(t, func(w http.ResponseWriter, _ *http.Request) {
			if down.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprint(w, `{"access_token": "t", "expires_in": 300}`)
		})
		want(t, l, "Bearer t")
		down.Store(true)
		pass(299 * time.Second)
		want(t, l, "Bearer t")
		if err := l.Failure(); err != nil {
			t.Errorf("with a valid token: %v", err)
		}
		pass(2 * time.Second)
		if got, err := l.Token(t.Context()); err == nil || l.Failure() == nil {
			t.Errorf("the token %+v is used after its end", got)
		}
		down.Store(false)
		pass(longestPause + time.Second)
		want(t, l, "Bearer t")
	})
}

func TestRefusalsCauseFewFetchesAndOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked, now atomic.Int64
		l := at(t, func(w http.ResponseWriter, _ *http.Request) {
			if now.Add(1) > 1 {
				t.Error("two fetches at once")
			}
			pass(50 * time.Millisecond)
			now.Add(-1)
			fmt.Fprintf(w, `{"access_token": "t%d", "expires_in": 3600}`, asked.Add(1))
		})
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				for end := time.Now().Add(5 * time.Minute); time.Now().Before(end); pass(200 * time.Millisecond) {
					sent := 0
					if err := l.Do(t.Context(), func(*Token, time.Duration) bool { sent++; return true }); err == nil || sent != 2 {
						t.Errorf("sent %d times, with the error %v", sent, err)
						return
					}
				}
			})
		}
		all.Wait()
		if n := asked.Load(); n < 10 || n > 17 { // pauses of 0, 1, 2, 4, 8, 16 and then 30 seconds
			t.Errorf("%d fetches in five minutes of refusals", n)
		}
	})
}

func TestATokenFileIsReadAgain(t *testing.T) {
	folder := t.TempDir()
	path := filepath.Join(folder, "token")
	rotate := func(name, text string) { // as Kubernetes does: a new file, and a link that is replaced
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if os.Symlink(name, path+".new") != nil || os.Rename(path+".new", path) != nil {
			t.Fatal("the link cannot be replaced")
		}
	}
	synctest.Test(t, func(t *testing.T) {
		rotate("1", "\ufeffone\r\n")
		l := New(Config{TokenFile: path, Header: "X-Api-Key"}, Options{})
		defer l.Close()
		want(t, l, "one")
		rotate("2", "")
		pass(2 * readEvery)
		want(t, l, "one")
		rotate("3", "two\n")
		pass(readEvery + time.Second)
		want(t, l, "two")
		rotate("4", "three")
		if err := l.Do(t.Context(), func(t *Token, _ time.Duration) bool { return t.Value != "three" }); err != nil {
			t.Errorf("the file is not read after a refusal: %v", err)
		}
	})
}

func TestAnErrorLosesATokenThatIsCutOffOrEncoded(t *testing.T) {
	before, _ := newToken("Authorization", "the-token-before", time.Time{}, nil)
	token, _ := newToken("Authorization", "ab/cd+efghijklmnopqrstuvwxyz==", time.Time{}, before)
	for text, want := range map[string]string{
		"bad token ab/cd+efghij":                     "bad token [hidden]",
		`{"t": "ab\/cd+efghijklmnopqrstuvwxyz=="} x`: `{"t": "[hidden]"} x`,
		"?t=ab%2Fcd%2Befghijklmnop and more":         "?t=[hidden] and more",
		"the-token-before has expired":               "[hidden] has expired",
		"nothing of it":                              "nothing of it",
	} {
		if got := token.Hide(text); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestAnErrorKeepsAWordThatTheTokenHasToo(t *testing.T) {
	token, _ := newToken("Authorization", "dev-functions-token", time.Time{}, nil)
	for _, text := range []string{"http://functions:8000/", "the function gives no reason"} {
		if got := token.Hide(text); got != text {
			t.Errorf("%q becomes %q", text, got)
		}
	}
}

func TestNoSecretLeaksFromAnErrorWithAToken(t *testing.T) {
	leaks.Check(t, "[hidden]", func(secret, text string) string {
		token := Token{recent: []Recent{newRecent(secret)}} // newToken would refuse the secret that has spaces
		return token.Hide(text)
	})
}

func TestAnEndpointThatMovesLeavesItsOldURLWithTheOldLogin(t *testing.T) {
	version := func(address, file string) *module.Module {
		return &module.Module{
			Endpoints: []module.Endpoint{{Functions: module.Pattern{Namespace: "shop", Name: "*"}, URLPathTemplate: address}},
			Logins:    []module.Login{{For: []string{"shop/*"}, TokenFile: filepath.Join(t.TempDir(), file)}},
		}
	}
	s, old, next := NewSet(Options{}), version("https://old", "old"), version("https://next", "next")
	defer s.Close()
	slot := s.OfEndpoint(&old.Endpoints[0])
	s.Apply(old)
	first := slot.Login()
	if s.Apply(old); first == nil || slot.Login() != first {
		t.Error("a log-in that has not changed is not kept")
	}
	if s.Apply(next); slot.Login() != first || s.OfEndpoint(&next.Endpoints[0]).Login() == first {
		t.Error("one URL has the log-in of the other")
	}
}

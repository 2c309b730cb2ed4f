package httpout

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/leaks"
)

func withToken(token string) module.HTTPEgress {
	return with(func(e *module.HTTPEgress) {
		e.Headers, e.MaxAttempts = []module.HTTPHeader{{Name: "Authorization", Value: token}}, 1
	})
}

func TestADeniedRequestIsRepeatedIfTheModuleHasANewSecret(t *testing.T) {
	elsewhere := withToken("Bearer new")
	elsewhere.URL = "http://other.example.com/"
	for name, c := range map[string]struct {
		now       module.HTTPEgress
		err       error
		want, log string
	}{
		"a new token":           {withToken("Bearer new"), nil, "1=200", "new headers"},
		"the same token":        {withToken("Bearer old"), nil, "1=401", "check the secret"},
		"another wrong token":   {withToken("Bearer wrong"), nil, "1=401", "check the secret"},
		"that of another URL":   {elsewhere, nil, "1=401", "check the secret"},
		"a module with a fault": {usual, errors.New("no such file"), "1=401", "no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			reads := 0
			inTime(t, withToken("Bearer old"), func(_ *server, l *loop) {
				l.service.Reload = func() (*module.Module, error) {
					reads++
					return &module.Module{HTTPEgresses: []module.HTTPEgress{c.now}}, c.err
				}
			}, func(w http.ResponseWriter, r *http.Request, _ int) {
				if r.Header.Get("Authorization") != "Bearer new" {
					w.WriteHeader(401)
				}
			}, func(_ *server, l *loop) {
				for i := range 20 {
					l.send(fmt.Sprint("c", i), `{"tag":1}`)
				}
				pass(time.Second)
				for i := range 20 {
					if got := l.got(fmt.Sprint("c", i)); got != c.want {
						t.Errorf("the answer is %s, want %s", got, c.want)
					}
				}
				if reads > 2 || !strings.Contains(l.log.String(), c.log) {
					t.Errorf("the module was read %d times, and the log has\n%s", reads, l.log)
				}
			})
		})
	}
}

func TestASecretThatTheServiceRepeatsReachesNoFunction(t *testing.T) {
	const secret = "made/up+sesame"
	for _, token := range []string{secret, "Bearer " + secret, "Basic " + base64.StdEncoding.EncodeToString([]byte(secret+":"))} {
		e := withToken(token)
		e.Headers = append(e.Headers, module.HTTPHeader{Name: "Api-Version", Value: "2031-01-01"})
		inTime(t, e, nil, func(w http.ResponseWriter, r *http.Request, _ int) {
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Location", "/login?key="+url.QueryEscape(secret))
			fmt.Fprintf(w, `["%s","%s","%s","2031-01-01"]`, strings.TrimPrefix(strings.TrimPrefix(token, "Basic "), "Bearer "), secret, `made\/up+sesame`)
		}, func(_ *server, l *loop) {
			l.send("ada", `{}`)
			pass(time.Second)
			if a := l.answers[0]; string(a.JSON) != `["[hidden]","[hidden]","[hidden]","2031-01-01"]` || a.Headers["location"] != "/login?key=[hidden]" {
				t.Errorf("the function gets %s with %v", a.JSON, a.Headers)
			}
		})
	}
}

func TestOnlyAnswersThatMayRepeatASecretAreChanged(t *testing.T) {
	t.Setenv("SHOP_KEY", "AC0a1b2c3d")
	t.Setenv("FORMAT_KEY", "2031-01-01.oak")
	t.Setenv("PATH_TOKEN", "made%3Aup-hook")
	t.Setenv("HOOK_TOKEN", "made-up-hook")
	for _, c := range []struct{ path, header, text, hiddenIn string }{
		{"", "X-Routing-Key: orders.created", "orders.created", "401"},
		{"", "X-Auth-Email: ada@example.com", "ada@example.com", "401"},
		{"", `X-Auth-Token: "12345678"`, "912345678901", "401"},
		{"", "Authorization: Bearer password", "password_reset", "401"},
		{"", "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("shop-bot7:pw")), "shop-bot7", ""},
		{"", "Cookie: id=7; lang=en-US", "lang=en-US", ""},
		{"", "Api-Version: ${FORMAT_KEY}", "2031-01-01.oak", ""},
		{"", "X-Account: ${SHOP_KEY}", "AC0a1b2c3d", "404 401"},
		{"${SHOP_KEY}/token", "Accept: text/csv", "AC0a1b2c3d", "404 401"},
		{"${HOOK_TOKEN}/", "Accept: text/csv", "made-up-hook", "200 404 401"},
		{"${PATH_TOKEN}/", "Accept: text/csv", "made:up-hook", "200 404 401"},
		{"", "X-Hook: ${HOOK_TOKEN}", "made-up-hook", "200 404 401"},
		{"", `X-Api-Key: made"up\7`, `made\"up\\7`, "200 404 401"},
	} {
		e := egressOf(t, c.path, c.header)
		var hiddenIn []string
		for _, status := range []int{200, 404, 401} {
			o := outcome{status: status, body: []byte(c.text)}
			o.hideEchoes(echoesOf(e, e.Headers))
			if string(o.body) != c.text {
				hiddenIn = append(hiddenIn, fmt.Sprint(status))
			}
		}
		if got := strings.Join(hiddenIn, " "); got != c.hiddenIn {
			t.Errorf("with the path %q and %s, %s is hidden in the answers %q, want %q", c.path, c.header, c.text, got, c.hiddenIn)
		}
	}
}

// headersWith returns what a client keeps of an egress that has a secret in a header.
func headersWith(secret string) *ownHeaders {
	e := withToken(secret)
	c := client{egress: &e}
	c.use(e.Headers)
	return c.own.Load()
}

func TestNoSecretLeaksFromAnAnswer(t *testing.T) {
	answer := func(status int) leaks.Hide {
		return func(secret, text string) string {
			o := outcome{status: status, body: []byte(text), headers: http.Header{"Location": {text}}}
			o.hideEchoes(headersWith(secret).echoes)
			if header := o.headers.Get("Location"); header != string(o.body) {
				t.Errorf("the header is %q, and the body %q", header, o.body)
			}
			return string(o.body)
		}
	}
	leaks.Check(t, "[hidden]", answer(http.StatusBadRequest))
	leaks.CheckWhole(t, "[hidden]", answer(http.StatusOK))
}

func TestNoSecretLeaksFromTheErrorOfAConnection(t *testing.T) {
	leaks.Check(t, "…", func(secret, text string) string { return headersWith(secret).failed(errors.New(text), false).why })
}

func TestTheErrorOfAConnectionKeepsAWordThatAKeyHasToo(t *testing.T) {
	const text = "lookup payments.example.com: no such host"
	if got := headersWith("sk-payments-Zq7Xw4Kv9Jy4").failed(errors.New(text), false).why; got != text {
		t.Errorf("%q becomes %q", text, got)
	}
}

// egressOf reads an egress from a module, which knows the placeholders.
func egressOf(t *testing.T, path, header string) *module.HTTPEgress {
	t.Helper()
	file := filepath.Join(t.TempDir(), "module.yaml")
	text := `kind: io.statefun.endpoints.v2/http
spec: {functions: shop/*, urlPathTemplate: "http://functions.example.com/"}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: shop/in, address: "kafka.example.com:9092", consumerGroupId: shop, topics: [{topic: in, valueType: shop/Order, targets: [shop/account]}]}
---
kind: statefun-kafka.v1/http-egress
spec:
  id: shop/bank
  url: http://bank.example.com/` + path + `
  headers:
    ` + header
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := module.Load([]string{file}, module.Options{Getenv: os.LookupEnv})
	if err != nil {
		t.Fatal(err)
	}
	return &m.HTTPEgresses[0]
}

// Go reads the variables once in a process, so the requests are made by another one. It can reach nothing but the proxy.
func TestRequestsGoThroughTheProxyOfTheEnvironment(t *testing.T) {
	if proxy := os.Getenv("TEST_PROXY"); proxy != "" {
		askThrough(t, proxy)
		return
	}
	asked := make(chan string, 10)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.Method + " " + r.RequestURI
		w.WriteHeader(http.StatusTeapot)
	}))
	defer proxy.Close()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = []string{"TEST_PROXY=" + proxy.Listener.Addr().String(), "HTTP_PROXY=" + proxy.URL, "HTTPS_PROXY=" + proxy.URL, "NO_PROXY=near.example.com"}
	if out, err := child.CombinedOutput(); err != nil || len(asked) != 2 {
		t.Fatalf("the proxy got %d requests, error %v\n%s", len(asked), err, out)
	}
	if got := <-asked + ", " + <-asked; got != "POST http://bank.example.com/, CONNECT bank.example.com:443" {
		t.Errorf("the proxy got %s", got)
	}
}

func askThrough(t *testing.T, proxy string) {
	for _, host := range []string{"bank:8080", "bank.shop.svc", "bank.shop.svc.cluster.local.", "host.docker.internal", "10.96.0.7", "[fd00::7]"} {
		if through, err := proxyFor("http://" + host + "/"); through != nil || err != nil {
			t.Errorf("%s has the proxy %v, error %v", host, through, err)
		}
	}
	for _, service := range []string{"http://bank.example.com/", "https://bank.example.com/", "https://near.example.com/"} {
		e := egress(service)
		c, err := newClient(&e, nil)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(c.route, proxy) == strings.Contains(service, "near") {
			t.Errorf("of %s operators are told %q", service, c.route)
		}
		c.transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != proxy {
				return nil, errors.New("this is not the proxy")
			}
			return (&net.Dialer{}).DialContext(ctx, network, address)
		}
		if o := c.do(t.Context(), &Request{Method: "POST"}, sending{own: c.own.Load()}); o.unsent != strings.HasPrefix(service, "https") {
			t.Errorf("%s has the outcome %+v", service, o)
		}
	}
}

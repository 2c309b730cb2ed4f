package main

import (
	"bytes"
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// cartAnswer writes a text to the state cart.
func cartAnswer(text string) protocol.Answer {
	return protocol.Answer{Mutations: []protocol.Mutation{{Name: "cart", Type: "shop/Cart", Value: []byte(text)}}}
}

// serveEcho is a function that writes its input to the state cart. It fails for the id throws.
func serveEcho(t *testing.T) string {
	t.Helper()
	server := echoServer(t)
	server.Start()
	return server.URL
}

func echoServer(t *testing.T) *httptest.Server {
	t.Helper()
	server := memnet.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		request, err := protocol.ParseRequest(body)
		switch {
		case r.URL.Path != "/":
			http.NotFound(w, r)
		case err != nil || request.Target.ID == "throws":
			http.Error(w, "KeyError 'discount'", http.StatusInternalServerError)
		default:
			_, argument, _ := protocol.ParseInvocation(request.Invocations[0])
			_, _, value, _ := protocol.ParseTypedValue(argument)
			answer := cartAnswer(string(value))
			w.Header().Set("Content-Type", "application/octet-stream")
			_, _ = w.Write(protocol.AppendAnswer(nil, &answer))
		}
	}))
	t.Cleanup(server.Close)
	return server
}

// echoCall has written one text, and writes another one with serveEcho.
func echoCall(id, before, now string, ago time.Duration) recording.Call {
	return recording.Call{
		Head: recording.Head{Outcome: recording.Answered, Time: time.Now().Add(-ago)}, Target: cart(id),
		Inputs: []recording.Input{{Argument: protocol.AppendTypedValue(nil, "shop/Order", []byte(now))}}, Answer: cartAnswer(before),
	}
}

func savedCalls(t *testing.T, calls ...recording.Call) string {
	t.Helper()
	var b bytes.Buffer
	for i := range calls {
		if err := rehearsal.WriteCall(&b, &calls[i]); err != nil {
			t.Fatal(err)
		}
	}
	return b.String()
}

func TestRehearseTakesASampleOfTheApplicationAndNamesWhatIsMissing(t *testing.T) {
	virtual.Test(t, testRehearseTakesASampleOfTheApplicationAndNamesWhatIsMissing)
}

func testRehearseTakesASampleOfTheApplicationAndNamesWhatIsMissing(t *testing.T) {
	skipTo2027()
	app, url := serveApplication(t, access.Config{}), serveEcho(t)
	function := cart("").Type.String()
	rehearse := func(want int, more ...string) string {
		out, _ := app.run(want, append([]string{"rehearse", "--url", url, "--pause", "0s"}, more...)...)
		return out
	}
	rehearse(exitNotFound, function)
	masked := echoCall("ada", "a", "b", 50*time.Minute)
	masked.Mask(func(name string) bool { return name == "cart" })
	app.Called(echoCall("ada", `{"total":15}`, `{"total":15.5}`, 3*time.Hour), masked)
	app.Record(func(r *controltest.Recorded) { r.Run = "" })
	app.Called(echoCall("ada", "not", "recorded", 40*time.Minute))
	app.Record(func(r *controltest.Recorded) { r.Run = "second" })
	for i := range 5 {
		app.Called(echoCall("ada", "same", "same", time.Duration(30-i)*time.Minute))
	}
	out := rehearse(exitFailure, function)
	has(t, out, "6 calls of 1 kind, chosen from 7: 5 equal, 1 different", "DIFFERENCE  WHERE       CALLS  SMALLEST EXAMPLE", "state       cart.total  1      ada, ",
		": 15, now 15.5\n", "not rehearsed: 1 call with masked values", "gap in 1 partition: 2")
	has(t, rehearse(exitOK, function, "--ignore", "cart.total"), "6 equal", "ignored     cart.total  1      by --ignore")
	has(t, rehearse(exitOK, cart("").Type.Namespace+"/*", "--from", "1h", "--per-kind", "2"), "2 calls of 1 kind, chosen from 6")
	if out := rehearse(exitOK, function, "--limit", "2"); !strings.Contains(out, "chosen from 2: 2 equal") || strings.Contains(out, "gap in 1 partition") {
		t.Errorf("the gap is older than the newest two calls:\n%s", out)
	}
	has(t, rehearse(exitNotFound, function, "--from", "1m"), "0 calls")
	report := document(t, rehearse(exitFailure, function, "--output", "json"))
	difference := report["differences"].([]any)[0].(map[string]any)
	if report["calls"] != 6.0 || report["equal"] != 5.0 || report["notRehearsed"].(map[string]any)["masked"] != 1.0 || len(report["gaps"].([]any)) == 0 ||
		difference["kind"] != "state" || difference["where"] != "cart.total" || difference["example"].(map[string]any)["now"] != "15.5" {
		t.Errorf("%v", report)
	}
}

func TestRehearseUpdatesAFileButAcceptsNoFailure(t *testing.T) {
	virtual.Test(t, testRehearseUpdatesAFileButAcceptsNoFailure)
}

func testRehearseUpdatesAFileButAcceptsNoFailure(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cart.jsonl")
	args := []string{"rehearse", "--calls", file, "--url", serveEcho(t), "--pause", "0s"}
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	same, changed := echoCall("ada", "a", "a", 0), echoCall("b\x1b[2Jb", "a", "x\ny", 0)
	write(savedCalls(t, same, changed))
	out, _ := run(t, exitFailure, args)
	has(t, out, "2 calls: 1 equal, 1 different", "FUNCTION", `line 2: a, now "x\ny"`)
	if strings.Contains(out, "\x1b") {
		t.Errorf("an id acts on the terminal: %q", out)
	}
	out, _ = run(t, exitOK, append(args, "--update"))
	has(t, out, "now has the new answers of 1 call")
	run(t, exitOK, args)
	write(savedCalls(t, changed, echoCall("throws", "a", "a", 0)))
	run(t, exitFailure, append(args, "--update"))
	out, _ = run(t, exitFailure, args)
	has(t, out, "1 equal, 1 different", "status 500", "throws, line 2: KeyError 'discount'")
}

func TestRehearsePassesOnlyIfCallsWereCompared(t *testing.T) {
	virtual.Test(t, testRehearsePassesOnlyIfCallsWereCompared)
}

func testRehearsePassesOnlyIfCallsWereCompared(t *testing.T) {
	url, call := serveEcho(t), echoCall("ada", "a", "a", 0)
	good := savedCalls(t, call)
	call.Omit(0)
	throws := echoCall("throws", "", "a", 0)
	throws.Outcome, throws.Answer = recording.Failed, protocol.Answer{}
	for _, c := range []struct {
		code              int
		input, args, want string
	}{
		{exitOK, good, "", `"equal": 1`},
		{exitNotFound, "\n", "", `"calls": 0`},
		{exitNotFound, good, "other/function", `"calls": 0`},
		{exitNotFound, savedCalls(t, call), "", `"too-large": 1`},
		{exitNotFound, savedCalls(t, throws), "", `"failAsBefore": 1`},
		{exitOK, good + savedCalls(t, throws), "", `"failAsBefore": 1`},
		{exitUnavailable, good, "--url " + url + "/wrong", "status 404"},
		{exitUsage, good + "{}", "", "line 2"},
		{exitUsage, good, "--url localhost:8000", "http"},
		{exitUsage, good, "--update", "--calls FILE"},
		{exitUsage, good, "--concurrency 0", "want 1 to"},
		{exitUsage, good, "cart", "namespace/name"},
		{exitUsage, good, "--calls " + filepath.Join(t.TempDir(), "none"), "none"},
	} {
		out, _ := run(t, c.code, strings.Fields("rehearse --calls - --pause 0s -o json --url "+url+" "+c.args), withInput(c.input))
		document(t, out)
		has(t, out, c.want)
	}
}

func TestRehearseReachesAFunctionBehindMutualTLS(t *testing.T) {
	virtual.Test(t, testRehearseReachesAFunctionBehindMutualTLS)
}

func testRehearseReachesAFunctionBehindMutualTLS(t *testing.T) {
	authority := certs.NewAuthority(t)
	serves, shows := authority.Issue(t, certs.Request{Name: "cart"}), authority.Issue(t, certs.Request{Name: "pipeline"})
	stranger := certs.NewAuthority(t).Issue(t, certs.Request{Name: "stranger"})
	server := echoServer(t)
	server.TLS = &tls.Config{Certificates: serves.TLS(), ClientCAs: authority.Pool(), ClientAuth: tls.RequireAndVerifyClientCert}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	trust := " --function-ca-cert " + authority.File
	for _, c := range []struct {
		code       int
		args, want string
	}{
		{exitOK, trust + " --function-client-cert " + shows.CertFile + " --function-client-key " + shows.KeyFile, `"equal": 1`},
		{exitUnavailable, "", "--function-ca-cert"},
		{exitUnavailable, " --function-ca-cert " + certs.NewAuthority(t).File, "has signed its certificate"},
		{exitUnavailable, trust, "give --function-client-cert"},
		{exitUnavailable, trust + " --function-client-cert " + stranger.CertFile + " --function-client-key " + stranger.KeyFile, "may have refused the certificate"},
		{exitUsage, " --function-ca-cert " + shows.KeyFile, "--function-ca-cert: "},
		{exitUsage, " --function-client-cert " + shows.CertFile, "--function-client-key belong together"},
	} {
		args := strings.Fields("rehearse --calls - --pause 0s -o json --url " + server.URL + c.args)
		out, _ := run(t, c.code, args, withInput(savedCalls(t, echoCall("ada", "a", "a", 0))))
		has(t, out, c.want)
	}
}

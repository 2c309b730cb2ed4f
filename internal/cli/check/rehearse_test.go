package check_test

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
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// serveEcho is a function that writes its input to the state cart. It fails for the id throws, and asks for an entry for the id reads.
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
		case request.Target.ID == "reads":
			wanted := mapstate.Wanted{Messages: 1, Reads: []mapstate.Read{{Map: "orders", Keys: []string{"o1"}}}}
			w.Header().Set("Content-Type", "application/octet-stream")
			_, _ = w.Write(protocol.AppendAnswer(nil, &protocol.Answer{Incomplete: true, Wanted: wanted.Append(nil)}))
		default:
			_, argument, _ := protocol.ParseInvocation(request.Invocations[0])
			_, _, value, _ := protocol.ParseTypedValue(argument)
			answer := clitest.CartAnswer(string(value))
			w.Header().Set("Content-Type", "application/octet-stream")
			_, _ = w.Write(protocol.AppendAnswer(nil, &answer))
		}
	}))
	t.Cleanup(server.Close)
	return server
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
	clitest.SkipTo2027()
	app, url := clitest.ServeApplication(t, access.Config{}), serveEcho(t)
	function := clitest.Cart("").Type.String()
	rehearse := func(want int, more ...string) string {
		out, _ := app.Run(want, append([]string{"rehearse", "--url", url, "--pause", "0s"}, more...)...)
		return out
	}
	rehearse(clitest.ExitNotFound, function)
	masked := clitest.EchoCall("ada", "a", "b", 50*time.Minute)
	masked.Mask(func(name string) bool { return name == "cart" })
	app.Called(clitest.EchoCall("ada", `{"total":15}`, `{"total":15.5}`, 3*time.Hour), masked)
	app.Record(func(r *controltest.Recorded) { r.Run = "" })
	app.Called(clitest.EchoCall("ada", "not", "recorded", 40*time.Minute))
	app.Record(func(r *controltest.Recorded) { r.Run = "second" })
	for i := range 5 {
		app.Called(clitest.EchoCall("ada", "same", "same", time.Duration(30-i)*time.Minute))
	}
	out := rehearse(clitest.ExitFailure, function)
	clitest.Has(t, out, "6 calls of 1 kind, chosen from 7: 5 equal, 1 different", "DIFFERENCE  WHERE       CALLS  SMALLEST EXAMPLE", "state       cart.total  1      ada, ",
		": 15, now 15.5\n", "not rehearsed: 1 call with masked values", "gap in 1 partition: 2")
	clitest.Has(t, rehearse(clitest.ExitOK, function, "--ignore", "cart.total"), "6 equal", "ignored     cart.total  1      by --ignore")
	clitest.Has(t, rehearse(clitest.ExitOK, clitest.Cart("").Type.Namespace+"/*", "--from", "1h", "--per-kind", "2"), "2 calls of 1 kind, chosen from 6")
	if out := rehearse(clitest.ExitOK, function, "--limit", "2"); !strings.Contains(out, "chosen from 2: 2 equal") || strings.Contains(out, "gap in 1 partition") {
		t.Errorf("the gap is older than the newest two calls:\n%s", out)
	}
	clitest.Has(t, rehearse(clitest.ExitNotFound, function, "--from", "1m"), "0 calls")
	report := clitest.Document(t, rehearse(clitest.ExitFailure, function, "--output", "json"))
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
	same, changed := clitest.EchoCall("ada", "a", "a", 0), clitest.EchoCall("b\x1b[2Jb", "a", "x\ny", 0)
	write(savedCalls(t, same, changed))
	out, _ := clitest.Run(t, clitest.ExitFailure, args)
	clitest.Has(t, out, "2 calls: 1 equal, 1 different", "FUNCTION", `line 2: a, now "x\ny"`)
	if strings.Contains(out, "\x1b") {
		t.Errorf("an id acts on the terminal: %q", out)
	}
	out, _ = clitest.Run(t, clitest.ExitOK, append(args, "--update"))
	clitest.Has(t, out, "now has the new answers of 1 call")
	clitest.Run(t, clitest.ExitOK, args)
	write(savedCalls(t, changed, clitest.EchoCall("throws", "a", "a", 0)))
	clitest.Run(t, clitest.ExitFailure, append(args, "--update"))
	out, _ = clitest.Run(t, clitest.ExitFailure, args)
	clitest.Has(t, out, "1 equal, 1 different", "status 500", "throws, line 2: KeyError 'discount'")
	write(savedCalls(t, changed, clitest.EchoCall("reads", "a", "a", 0)))
	out, advice := clitest.Run(t, clitest.ExitNotFound, append(args, "--update"))
	clitest.Has(t, out+advice, "new answers of 1 call", "1 call could not be compared", "--ignore entries-not-recorded")
}

func TestRehearsePassesOnlyIfCallsWereCompared(t *testing.T) {
	virtual.Test(t, testRehearsePassesOnlyIfCallsWereCompared)
}

func testRehearsePassesOnlyIfCallsWereCompared(t *testing.T) {
	url, call := serveEcho(t), clitest.EchoCall("ada", "a", "a", 0)
	good := savedCalls(t, call)
	call.Omit(0)
	throws := clitest.EchoCall("throws", "", "a", 0)
	throws.Outcome, throws.Answer = recording.Failed, protocol.Answer{}
	reads, differs := savedCalls(t, clitest.EchoCall("reads", "a", "a", 0)), savedCalls(t, clitest.EchoCall("ada", "a", "b", 0))
	for _, c := range []struct {
		code              int
		input, args, want string
	}{
		{clitest.ExitOK, good, "", `"equal": 1`},
		{clitest.ExitNotFound, "\n", "", `"calls": 0`},
		{clitest.ExitNotFound, good, "other/function", `"calls": 0`},
		{clitest.ExitNotFound, savedCalls(t, call), "", `"too-large": 1`},
		{clitest.ExitNotFound, savedCalls(t, throws), "", `"failAsBefore": 1`},
		{clitest.ExitOK, good + savedCalls(t, throws), "", `"failAsBefore": 1`},
		{clitest.ExitOK, good + savedCalls(t, call), "", `"too-large": 1`},
		{clitest.ExitNotFound, good + reads, "", `"entries-not-recorded": 1`},
		{clitest.ExitNotFound, good + reads, "--ignore *", `"entries-not-recorded": 1`},
		{clitest.ExitOK, good + reads, "--ignore entries-not-recorded", `"entries-not-recorded": 1`},
		{clitest.ExitNotFound, reads, "--ignore entries-not-recorded", `"calls": 0`},
		{clitest.ExitFailure, differs + reads, "", `"different": 1`},
		{clitest.ExitUnavailable, good, "--url " + url + "/wrong", "status 404"},
		{clitest.ExitUsage, good + "{}", "", "line 2"},
		{clitest.ExitUsage, good, "--url localhost:8000", "http"},
		{clitest.ExitUsage, good, "--update", "--calls FILE"},
		{clitest.ExitUsage, good, "--concurrency 0", "want 1 to"},
		{clitest.ExitUsage, good, "cart", "namespace/name"},
		{clitest.ExitUsage, good, "--calls " + filepath.Join(t.TempDir(), "none"), "none"},
	} {
		out, _ := clitest.Run(t, c.code, strings.Fields("rehearse --calls - --pause 0s -o json --url "+url+" "+c.args), clitest.WithInput(c.input))
		clitest.Document(t, out)
		clitest.Has(t, out, c.want)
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
		{clitest.ExitOK, trust + " --function-client-cert " + shows.CertFile + " --function-client-key " + shows.KeyFile, `"equal": 1`},
		{clitest.ExitUnavailable, "", "--function-ca-cert"},
		{clitest.ExitUnavailable, " --function-ca-cert " + certs.NewAuthority(t).File, "has signed its certificate"},
		{clitest.ExitUnavailable, trust, "give --function-client-cert"},
		{clitest.ExitUnavailable, trust + " --function-client-cert " + stranger.CertFile + " --function-client-key " + stranger.KeyFile, "may have refused the certificate"},
		{clitest.ExitUsage, " --function-ca-cert " + shows.KeyFile, "--function-ca-cert: "},
		{clitest.ExitUsage, " --function-client-cert " + shows.CertFile, "--function-client-key belong together"},
	} {
		args := strings.Fields("rehearse --calls - --pause 0s -o json --url " + server.URL + c.args)
		out, _ := clitest.Run(t, c.code, args, clitest.WithInput(savedCalls(t, clitest.EchoCall("ada", "a", "a", 0))))
		clitest.Has(t, out, c.want)
	}
}

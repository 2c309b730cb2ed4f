package docs

import (
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// write puts a file into the reader's folder.
func (r *reader) write(name, text string) {
	r.t.Helper()
	r.must(os.WriteFile(filepath.Join(r.folder, name), []byte(text), 0o644))
}

// reload changes a file of the functions, and waits until dev uses it.
func (r *reader) reload(dev *process.Process, file, from, to string) {
	r.t.Helper()
	const loaded = "the new functions are in use"
	before := dev.Count(loaded)
	r.change(file, from, to)
	r.await(dev, &command{words: []string{"dev, which should load", file}}, func() bool { return dev.Count(loaded) > before })
}

// expect types a command, which has to end with an exit code and to print what matches a pattern.
func (r *reader) expect(text string, code int, pattern string) {
	r.t.Helper()
	out, err := r.command(&shell(text)[0]).CombinedOutput()
	got := 0
	if exit, is := errors.AsType[*exec.ExitError](err); is {
		got = exit.ExitCode()
	} else {
		r.must(err)
	}
	if got != code || !regexp.MustCompile(pattern).Match(out) {
		r.t.Errorf("%s ends with %d and prints\n%s\nwant %d and %s", text, got, out, code, pattern)
	}
}

const runsInPython = `
from dataclasses import dataclass
from datetime import timedelta

import statefun_kafka as sf
from statefun_kafka.workflow import Workflow

app = sf.App("shop", backlog_order="arrival")

@dataclass
class Place:
    letters: int

@dataclass
class Approve:
    by: str

@app.function
async def text(ctx: sf.Context[None], letters: int) -> None:
    ctx.reply("x" * letters)

@app.workflow(topic="orders", signal_topics={"approvals": Approve}, queue=True)
async def order(wf: Workflow, place: Place) -> str:
    wf.show({"letters": place.letters})
    wf.call(text, "a", place.letters, str)
    with wf.timeout(timedelta(days=1)):
        await wf.call(text, "a", 1, str)
    with wf.timeout(timedelta(days=3, hours=12)):
        return (await wf.receive(Approve)).by
`

// The other tests of these commands have journals that were written by hand.
func TestTheCommandsReadWhatWorkflowsHaveStored(t *testing.T) {
	t.Parallel()
	const command = "bin/statefun-kafka workflows "
	r := newReader(t)
	r.activate()
	r.write("orders.py", runsInPython)
	r.enter("statefun-kafka dev orders.py")
	r.enter(`bin/statefun-kafka send --topic orders 'large={"letters":10000000}' 'two={"letters":2}' 'two={"letters":3}'`)
	r.enter(`bin/statefun-kafka send --topic approvals 'early={"by":"ada"}'`)
	r.awaitAnswer(command+"show shop/order/early", `(?s): not-started\n.*unread signals: 1\n`)
	r.awaitAnswer(command+"show shop/order/large", `(?s)dropped .* no room for the result\n.*timeout +left .*timeout #2 +waiting .* due in .*receive Approve +waiting`)
	r.awaitAnswer(command+"show shop/order/two", `(?s)queued starts: +1\n.* "xx"\n.*receive Approve +waiting`)

	r.expect(command+"cancel shop/order/early --yes", 5, "has not begun")
	r.expect(command+"cancel shop/order/large --yes", 0, "is cancelled")
	r.expect(command+"show shop/order/large", 0, `(?s): cancelled\n.*shows: +{"letters":10000000}`)
	r.expect(command+"cancel shop/order/two --yes", 0, "is cancelled")
	r.awaitAnswer(command+"--application-id shop --brokers 127.0.0.1:9092",
		`running +order +1 .* shop/order/two +receive Approve, timeout\n.* not-started +1 +shop/order/early\n.* cancelled +1 .* shop/order/large\n`)

	r.enter("bin/statefun-kafka timers shop/order/two")
	deleteTimer := "bin/statefun-kafka timers shop/order/two --cancel " + regexp.MustCompile(`wf-\w+`).FindString(r.printed) + " --yes"
	r.enter(deleteTimer)
	r.awaitAnswer("bin/statefun-kafka timers shop/order/two", `wf-\w+`) // the run sets it again

	// Released SDKs ignore the notice of a lost timer.
	r.reload(r.background[0], "orders.py", "app = ", "import statefun_kafka.workflow._address.retries as retry\nretry.recover = lambda *_: None\napp = ")
	r.enter(deleteTimer)
	r.awaitAnswer(command+"show shop/order/two", `timeout #2 +waiting .* no timer found\n`)
}

const callsOtherSDKs = `
import statefun_kafka as sf
from statefun_kafka.workflow import Workflow

app = sf.App("shop", backlog_order="arrival")

@app.workflow(topic="words")
async def shout(wf: Workflow, word: str) -> str:
    return " ".join(await wf.gather(*(wf.call(to, "a", word + end, str) for to in ("official/upper", "go/twice") for end in "12")))
`

const officialFunction = `
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

from statefun import RequestReplyHandler, StatefulFunctions, message_builder

functions = StatefulFunctions()

@functions.bind("official/upper")
def upper(context, message):
    context.send(message_builder(context.caller.typename, context.caller.id, str_value=message.as_string().upper()))

class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        answer = RequestReplyHandler(functions).handle_sync(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.send_header("Content-Type", "application/octet-stream")
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

server = HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
print("Running on", sys.argv[1], flush=True)
server.serve_forever()
`

// The reply of the official SDK names no call, so it is matched by its order. That of the Go SDK names its call.
func TestSlowFunctionsOfOtherSDKsAnswerTheCallsOfAWorkflow(t *testing.T) {
	t.Parallel()
	handler, err := statefun.NewHandler(statefun.Function{Type: "go/twice", Invoke: func(ctx *statefun.Context, m statefun.Message) error {
		word, err := statefun.String.From(m)
		ctx.Reply(statefun.String.Of(word + word))
		return err
	}})
	if err != nil {
		t.Fatal(err)
	}
	inGo := httptest.NewServer(handler)
	t.Cleanup(inGo.Close)

	r := newReader(t)
	r.linkPython("bin/venv")
	r.activate()
	r.write("shout.py", callsOtherSDKs)
	r.write("examples/upper.py", officialFunction)
	const endpoint = "kind: io.statefun.endpoints.v2/http\nspec: {functions: %s/*, urlPathTemplate: %q}\n"
	r.write("others.yaml", fmt.Sprintf(endpoint+"---\n"+endpoint, "official", "http://"+r.functions, "go", inGo.URL))
	_, port, err := net.SplitHostPort(r.functions)
	r.must(err)
	r.enter("bin/venv/bin/python examples/upper.py " + port)
	r.enter("statefun-kafka dev shout.py --module others.yaml")
	r.enter("bin/statefun-kafka send --topic words ada=hi")
	r.awaitAnswer("bin/statefun-kafka workflows show shop/shout/ada", `"HI1 HI2 hi1hi1 hi2hi2"`)
}

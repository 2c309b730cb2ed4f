package docs

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"
)

const webhookSecret = "s3same"

// hook is a request of a mock sender. Its headers are pairs.
type hook struct {
	method, path, body string
	headers            []string
}

// deliver sends a request to the reader's HTTP ingress, and checks the status and a part of the answer.
func (r *reader) deliver(h hook, status int, part string) http.Header {
	r.t.Helper()
	request, err := http.NewRequestWithContext(r.t.Context(), h.method, r.ports.Replace("http://127.0.0.1:8080/example/")+h.path, strings.NewReader(h.body))
	r.must(err)
	for i := 0; i < len(h.headers); i += 2 {
		request.Header.Set(h.headers[i], h.headers[i+1])
	}
	answer, err := http.DefaultClient.Do(request)
	r.must(err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	r.must(err)
	if answer.StatusCode != status || !strings.Contains(string(body), part) {
		r.t.Errorf("%+v: got %d, %s; want %d, %s", h, answer.StatusCode, body, status, part)
	}
	return answer.Header
}

func sign(text string) string {
	mac := hmac.New(sha256.New, []byte(webhookSecret))
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil))
}

func post(path, kind, body string, headers ...string) hook {
	return hook{http.MethodPost, path, body, append(headers, "Content-Type", kind)}
}

func tampered(h hook) hook {
	h.body += " "
	return h
}

const formType = "application/x-www-form-urlencoded"

func TestGitHubsSignatureIsCheckedAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/webhooks.md")
	r.environment = append(r.environment, "GITHUB_SECRET="+webhookSecret)
	r.follow(p, section(t, p, "## An example"))
	r.follow(p, section(t, p, "## Test it"))
	github := func(delivery, kind, body string) hook {
		return post("repository/shop", kind, body, "X-GitHub-Event", "star", "X-GitHub-Delivery", delivery, "X-Hub-Signature-256", "sha256="+sign(body))
	}
	const event = "{ \"action\": \"created\",\n  \"by\": \"Zoë <\\u00e9>\" }\n"
	r.deliver(tampered(github("d-2", "application/json", event)), 401, "wrong signature")
	r.deliver(post("repository/shop", "text/plain", "\xff", "X-Hub-Signature-256", "é"), 401, "wrong signature")
	for range 2 {
		r.deliver(github("d-2", "application/json", event), 200, `{"stars":2}`)
	}
	r.deliver(github("d-3", formType, "payload="+url.QueryEscape(event)), 200, `{"stars":3}`)
}

// lateCall is a call of the page's function long after its request, whose time is that of the kit's clock.
const lateCall = `# test_late.py
import hmac
import statefun_kafka as sf
from payments import SECRET, app, stripe
from statefun_kafka.testing import Record, TestKit

def test_the_time_of_the_request_counts():
    kit, body = TestKit(app, repeat=True), b'{"id":"evt_1"}'
    for age, status in ((301, 401), (-301, 401), (300, 204)):
        time = int(kit.now.timestamp()) - age
        signature = hmac.new(SECRET, b"%d.%s" % (time, body), "sha256").hexdigest()
        assert kit.post(stripe, "shop", sf.WebRequest(headers={"stripe-signature": f"t={time},v1={signature}"}, body=body)).status == status
    assert kit.published("payments") == [Record("evt_1", body.decode())]
`

func TestStripesSignatureIsCheckedAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/webhooks.md")
	r.environment = append(r.environment, "STRIPE_SECRET="+webhookSecret)
	r.follow(p, section(t, p, "## A signature with a time"))
	const charge = "{\n  \"id\": \"evt_1\",\n  \"amount\": 1.50\n}"
	stripe := func(header string) hook {
		return post("stripe/shop", "application/json; charset=utf-8", charge, "Stripe-Signature", header)
	}
	signedAt := func(at time.Time) hook {
		seconds := strconv.FormatInt(at.Unix(), 10)
		return stripe(fmt.Sprintf("t=%s,v1=00,v1=%s,v1=11,v0=00", seconds, sign(seconds+"."+charge)))
	}
	for _, wrong := range []hook{tampered(signedAt(time.Now())), signedAt(time.Now().Add(-time.Hour)), stripe(""), stripe("t=é,v1=é"), stripe("v1=" + sign(charge))} {
		r.deliver(wrong, 401, "wrong or old signature")
	}
	r.deliver(signedAt(time.Now()), 204, "")
	r.save(block{text: lateCall})
	r.do(&shell("pytest test_late.py")[0])
	r.compare("1 passed\n")
}

const receivers = `# receivers.py
import hmac, json
from dataclasses import dataclass
from urllib.parse import parse_qs
import statefun_kafka as sf

app = sf.App("example")

def signed(ctx, time, text):
    assert abs(ctx.now().timestamp() - int(time)) < 3600
    return hmac.new(b"s3same", text, "sha256").hexdigest()

@app.function
async def slack(ctx: sf.Context, request: sf.WebRequest) -> None:
    time = request.headers["x-slack-request-timestamp"]
    if "v0=" + signed(ctx, time, f"v0:{time}:".encode() + request.body) != request.headers["x-slack-signature"]:
        return ctx.reply(sf.Answer(status=401))
    if request.headers["content-type"] != "application/json":
        return ctx.reply(sf.Answer(json={"text": parse_qs(request.body.decode())["text"][0]}))
    event = json.loads(request.body)
    ctx.reply(sf.Answer(text=event.get("challenge") or event["event_id"]))

@app.function
async def events(ctx: sf.Context, request: sf.WebRequest) -> None:
    ctx.reply(f"{sorted(request.headers.items())} {request.query} {request.body}")

@dataclass
class Pay:
    cents: int

@dataclass
class Paid:
    pass

@dataclass
class Account:
    cents: int = 0

@app.function
async def account(ctx: sf.Context[Account], message: Pay | Paid) -> None:
    ctx.state.cents += message.cents
    ctx.reply(f"{ctx.state.cents} {ctx.message.headers}")
`

const receiversModule = `# web.yaml
kind: statefun-kafka.v1/http-ingress
spec:
  listen: 127.0.0.1:8080
  wait: 1m
  functions:
    - {function: example/slack, valueType: statefun.http/WebRequest, anonymous: true, headers: [X-Slack-*]}
    - {function: example/events, valueType: statefun.http/WebRequest, headers: [Ce-*], query: ["*"], keyHeader: Ce-Id}
    - {function: example/account, valueType: example/Pay, types: [], headers: [X-Tenant], query: [team]}
`

// TestTheSendersOfTheManualReachPythonFunctions has mocks that send and sign as the table of the page says.
func TestTheSendersOfTheManualReachPythonFunctions(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	r.activate()
	r.save(block{text: receivers})
	r.save(block{text: receiversModule})
	r.do(&shell("statefun-kafka dev receivers.py --module web.yaml --application-id example")[0])
	now := strconv.FormatInt(time.Now().Unix(), 10)

	slack := func(kind, body string) hook {
		return post("slack/a", kind, body, "X-Slack-Request-Timestamp", now, "X-Slack-Signature", "v0="+sign("v0:"+now+":"+body))
	}
	r.deliver(slack("application/json", `{"type":"url_verification","challenge":"c-1"}`), 200, "c-1")
	r.deliver(slack("application/json", `{"type":"event_callback","event_id":"Ev1","url":"a\/b"}`), 200, "Ev1")
	r.deliver(slack(formType, "command=%2Fpay&text=5+%E2%82%AC%2a"), 200, `{"text":"5 €*"}`)
	r.deliver(tampered(slack(formType, "text=1")), 401, "")

	allowed := r.deliver(hook{http.MethodOptions, "events/a", "", []string{"WebHook-Request-Origin", "events.example", "WebHook-Request-Rate", "120"}}, 200, "")
	if allowed.Get("WebHook-Allowed-Origin") != "events.example" || allowed.Get("WebHook-Allowed-Rate") != "*" || allowed.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("the handshake has the headers %v", allowed)
	}
	r.deliver(post("events/a?access_token=s&a=1", "image/png", "\x89\x00", "Ce-Id", "1"), 200, `[('ce-id', '1'), ('content-type', 'image/png')] a=1 b'\x89\x00'`)
	r.deliver(post("events/a", "application/cloudevents+json", `{"id":"2"}`), 200, `b'{"id":"2"}'`)
	r.deliver(post("events/a", "application/cloudevents-batch+json", `[]`), 200, `b'[]'`)

	// None of the refused requests stops the address.
	r.deliver(post("account/a", "application/vnd.example/Paid", `{}`), 415, "types in the module's HTTP ingress, or in Python to web=[…]")
	r.deliver(post("account/a", formType, `cents=1`), 415, "web=sf.WebRequest")
	r.deliver(post("account/a", "application/json", `{"cents": "many"}`), 400, "cents")
	r.deliver(post("account/a", "application/json", `{}`), 400, "cents")
	r.deliver(post("account/a", "application/vnd.example/Pay", "\xff"), 400, "")
	r.deliver(post("account/a?team=x", "application/json", "\uFEFF"+`{"cents": 5}`, "X-Tenant", "eu"), 200, `5 [('x-tenant', b'eu'), ('statefun.http/query', b'team=x')]`)
}

// TestSlowTheOfficialSDKReadsAWholeRequest changes the example of web clients on the official SDK, which shows no headers of messages.
func TestSlowTheOfficialSDKReadsAWholeRequest(t *testing.T) {
	t.Parallel()
	const program, module = "examples/accounts-python/accounts.py", "examples/accounts-python/module.yaml"
	r := newReader(t)
	r.linkPython("bin/venv")
	r.change(module, "example/Payment\n      types: [example/Payment]", "statefun.http/WebRequest\n      headers: [X-Fee]\n      query: [rate]\n  wait: 1m")
	r.change(program, "import logging", "import base64, logging")
	r.change(program, "example/Payment", "statefun.http/WebRequest")
	r.change(program, `message.as_type(PAYMENT)["cents"]`,
		`int(base64.b64decode((m := message.as_type(PAYMENT))["body"])) * int(m["query"].removeprefix("rate=")) - int(m["headers"]["x-fee"])`)
	r.do(&shell("bin/venv/bin/python " + program)[0])
	r.do(&shell("bin/statefun-kafka dev --module " + module)[0])
	r.deliver(post("account/a?rate=3", "text/plain", "500", "X-Fee", "7"), 200, `{"balance": 1493}`)
}

"""Services, web clients and schedules: how the program declares them, and how the test kit plays them."""

import re
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Annotated
from unittest.mock import ANY

import pytest

import statefun_kafka as sf
from statefun_kafka._app.module import Addresses, write
from statefun_kafka.testing import Deployment, TestKit

app = sf.App("shop", backlog_order="arrival")
bank = app.service(
    "bank",
    url="${BANK_URL}",
    headers={"X-Api-Key": "${BANK_KEY}", "On": "yes"},
    key_header="Request-Id",
    per_second=20,
    timeout=timedelta(seconds=1.5),
    give_up_after=timedelta(hours=12),
)


@dataclass
class Pay:
    cents: int
    header: str = "X-Other"


@dataclass
class Close:
    pass


@dataclass
class Secret:
    pass


@dataclass
class Account:
    cents: Annotated[int, sf.State(name="balance")] = 0
    notes: Annotated[list[str], sf.State(expire_after_write=timedelta(hours=1))] = field(default_factory=list)
    pin: str = ""


@app.function(web=[Pay, Close], read=["balance", "notes"])
def account(ctx: sf.Context[Account], message: Pay | Close | Secret | sf.Answer) -> None:
    if isinstance(message, Pay):
        ctx.state = Account(ctx.state.cents + message.cents, ["paid"], "1234")
        ctx.request(bank, sf.Request(headers={message.header: "1"}, tag=ctx.caller, share="t" * abs(message.cents)))
    elif isinstance(message, sf.Answer):
        client = message.tag_as(sf.Address)
        ctx.send(client.function, client.id, sf.Answer(status=201, headers={"Location": "/a"}, json={"bank": message.status}))
        ctx.send(client.function, client.id, "only the first answer counts")
    else:
        ctx.reply("closed")


@app.function(topic="notes", cron="30 2 * * *", zone="Europe/Berlin", missed="all")
def report(ctx: sf.Context, message: sf.Tick | str) -> None:
    assert isinstance(message, sf.Tick)
    ctx.publish("reports", f"{message.schedule} {message.time.isoformat()} {message.missed} {ctx.now().isoformat()} {ctx.message.id}")


@app.function(web=sf.WebRequest)
def hook(ctx: sf.Context, request: sf.WebRequest) -> None:
    ctx.reply(f"{request.headers.get('content-type')} {request.body.decode()}")


def test_the_module_has_what_the_program_declares():
    documents = write(app, Addresses(web="0.0.0.0:80")).split("---\n")
    assert "- topic: notes\n      valueType: io.statefun.types/string\n" in documents[1]
    assert documents[3:] == [
        """kind: statefun-kafka.v1/http-egress
spec:
  id: shop/bank
  url: "${BANK_URL}"
  headers:
    X-Api-Key: "${BANK_KEY}"
    "On": "yes"
  keyHeader: Request-Id
  perSecond: 20
  timeout: "1500ms"
  giveUpAfter: "12h"
""",
        """kind: statefun-kafka.v1/http-ingress
spec:
  listen: "0.0.0.0:80"
  functions:
    - function: shop/account
      valueType: shop/Pay
      types: [shop/Pay, shop/Close]
      read: [balance, notes]
    - function: shop/hook
      valueType: statefun.http/WebRequest
""",
        """kind: statefun-kafka.v1/schedule
spec:
  id: shop/report
  cron: "30 2 * * *"
  zone: Europe/Berlin
  function: shop/report
  missed: all
""",
    ]


def test_dev_tells_the_worker_where_services_and_schedules_are_declared():
    lines = Path(__file__).read_text().splitlines()
    places = re.findall(r"# Declared at .*test_inputs.py:(\d+)\nkind: statefun-kafka.v1/(.*)", write(app, Addresses(), with_places=True))
    assert [(lines[int(number) - 1][:19], kind) for number, kind in places] == [
        ("bank = app.service(", "http-egress"),
        ("@app.function(topic", "schedule"),
    ]


def test_a_web_client_waits_until_the_function_answers():
    kit = TestKit(app, repeat=True)
    response = kit.post(account, "a", {"cents": 5})
    assert response.status == 202
    kit.answer(kit.requests(bank)[0], sf.Answer(status=200))
    assert (response.status, response.json()) == (201, {"bank": 200})
    assert response.headers == {"content-type": "application/json", "location": "/a"}
    assert kit.post(account, "a", Close()).text == "closed"


@pytest.mark.parametrize(
    ("message", "seen"), [(sf.WebRequest(body=b"abc"), "None abc"), (b"a=1", "None a=1"), ({"body": 1}, 'application/json {"body":1}')]
)
def test_a_webhook_gets_the_body_in_its_request(message, seen):
    assert TestKit(app).post(hook, "a", message).text == seen


def test_the_module_does_not_depend_on_the_order_of_a_set():
    other = sf.App("shop")
    with pytest.raises(TypeError, match="a set has no first class"):
        other.function(web={Pay, Close})

    @other.function(read={"pin", "notes", "balance"})
    def view(ctx: sf.Context[Account], message: Pay) -> None: ...

    assert "read: [balance, notes, pin]" in write(other, Addresses())


def test_a_function_with_a_topic_has_to_take_more_than_ticks():
    other = sf.App("shop")

    @other.function(topic="notes", cron="@daily")
    def night(ctx: sf.Context, message: sf.Tick) -> None: ...

    with pytest.raises(TypeError, match="it has a topic, but takes only ticks"):
        other.functions()


@pytest.mark.parametrize(
    ("to", "message", "status", "text"),
    [
        (account, Secret(), 415, "add it to web="),
        (account, sf.Answer(status=200), 415, "statefun.http/Answer"),
        (account, {"cents": "many"}, 400, "cents"),
        (account, b"{", 400, "not JSON"),
        (account, Pay(1, "x" * 100), 413, "more than 100 bytes"),
        (report, "text", 404, "give it web="),
    ],
)
def test_a_web_client_is_refused_as_by_a_worker(to, message, status, text):
    kit = TestKit(app, deployment=Deployment(web_body_bytes=100))
    response = kit.post(to, "a", message)
    assert response.status == status
    assert text in response.json()["detail"]
    titles = {400: "Bad Request", 404: "Not Found", 413: "Request Entity Too Large", 415: "Unsupported Media Type"}
    assert response.json() == {"title": titles[status], "status": status, "detail": ANY}
    assert kit.state(account, "a") == Account()


@pytest.mark.parametrize("body", [{"cents": 1}, [1]])
def test_a_reply_of_plain_json_is_told_what_to_write(body):
    other = sf.App("shop")

    @other.function(web=Pay)
    def till(ctx: sf.Context, message: Pay) -> None:
        ctx.reply(body if message.cents else sf.Answer(json=body))

    with pytest.raises(TypeError, match=rf"a {type(body).__name__} cannot be a message: .* ctx\.reply\(sf\.Answer\(json=…\)\)"):
        TestKit(other).post(till, "a", {"cents": 1})
    assert TestKit(other).post(till, "a", {"cents": 0}).json() == body


def test_a_web_client_reads_the_named_states_that_have_a_value():
    kit = TestKit(app)
    assert kit.get(account, "a").status == 404
    kit.post(account, "a", Pay(5))
    assert kit.get(account, "a").json() == {"balance": 5, "notes": ["paid"]}
    kit.advance(timedelta(hours=1))
    assert kit.get(account, "a").json() == {"balance": 5}
    assert kit.get(report, "a").status == 404


@pytest.mark.parametrize(
    ("message", "text"),
    [
        (Pay(1, "x-api-key"), "the module sets this header"),
        (Pay(1, "request-id"), "give its value as key"),
        (Pay(257), "share: it has 257"),
    ],
)
def test_a_request_has_to_fit_its_service(message, text):
    with pytest.raises(AssertionError, match=text):
        TestKit(app).post(account, "a", message)


def test_a_read_gives_bytes_and_infinity_as_a_worker_does():
    other = sf.App("shop")

    @dataclass
    class Odd:
        data: bytes = b""
        most: float = 0.0

    @other.function(read=["data", "most"])
    def odd(ctx: sf.Context[Odd], message: str) -> None:
        ctx.state = Odd(b"12", float("inf"))

    kit = TestKit(other)
    kit.send(odd, "a", "set")
    assert kit.get(odd, "a").json() == {"data": "MTI=", "most": "+Inf"}


def test_a_tick_has_the_time_in_the_zone_of_its_schedule():
    kit = TestKit(app, now=datetime(2027, 7, 1, 0, 30, tzinfo=UTC))
    kit.tick(report, missed=2)
    (record,) = kit.published("reports")
    assert (record.key, record.value) == (
        "report",
        "shop/report 2027-07-01T02:30:00+02:00 2 2027-07-01T00:30:00+00:00 shop/report@2027-07-01T00:30:00Z",
    )


@pytest.mark.parametrize(
    ("inputs", "text"),
    [
        ({"web": [Close]}, "web has Close, which the function does not take"),
        ({"web": ["Pay"]}, "which is no class"),
        ({"web": [str, Pay]}, "that cannot be str"),
        ({"web": [sf.Answer]}, "only the worker sends"),
        ({"web": [Pay, sf.WebRequest]}, "without other classes"),
        ({"read": "cents"}, "under the name 'balance'"),
        ({"read": ["note"]}, r"choose from read=\['balance', 'notes', 'pin'\]"),
        ({"cron": "0 3 * * *"}, "add sf.Tick"),
        ({"cron": "0 3 * * *", "missed": "first"}, 'write missed="last"'),
        ({"zone": "UTC"}, "belong to a schedule"),
    ],
)
def test_a_wrong_declaration_is_refused_with_its_line(inputs, text):
    other = sf.App("shop")

    @other.function(**inputs)
    def wrong(ctx: sf.Context[Account], message: Pay | str | sf.Answer | sf.WebRequest) -> None: ...

    with pytest.raises((TypeError, ValueError), match=rf"the function shop/wrong: .*{text}.*test_inputs.py:\d+\)"):
        other.functions()


@pytest.mark.parametrize(
    ("name", "keys", "text"),
    [
        ("kafka", {}, "two egresses shop/kafka"),
        ("a", {"per_second": 0.5}, "per_second=0.5 is no whole number"),
        ("a", {"timeout": 5}, r"timeout=timedelta\(seconds=30\)"),
        ("a", {"timeout": timedelta(microseconds=1500)}, "whole number of milliseconds"),
        ("a", {"headers": {"X-Version": 2}}, "are texts"),
    ],
)
def test_a_wrong_service_is_refused(name, keys, text):
    with pytest.raises((TypeError, ValueError), match=text):
        sf.App("shop").service(name, url="http://127.0.0.1/", **keys)

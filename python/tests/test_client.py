"""What the client concludes from each answer, without a network or a clock. test/python/client_on_worker.py has the real worker."""

import asyncio
import inspect
import json
import pickle
from dataclasses import dataclass, field, make_dataclass
from hashlib import sha256
from uuid import UUID

import msgspec
import pytest

import statefun_kafka as sf
from statefun_kafka import client
from statefun_kafka.client import ClientError, OutcomeUnknown, Pending, Refused, Unavailable, _exchange
from statefun_kafka.client._exchange import NoResponse, Request, Response, Workers
from statefun_kafka.client._operations import Operations
from statefun_kafka.workflow import Failed, Workflow
from statefun_kafka.workflow._address.replies import TOO_MANY_CALLERS
from statefun_kafka.workflow._format.failures import failure_of, without_values

app = sf.App("shop", backlog_order="arrival")


@dataclass
class Place:
    cents: int = 0
    secret: str = ""


@dataclass
class Approve:
    pass


@dataclass
class Paid:
    pass


@app.workflow(signals=[Approve], signal_topics={"payments": Paid}, web=True)
async def order(wf: Workflow, place: Place) -> str:
    return "paid"


@app.function(read=["cents"])
def till(ctx: sf.Context[Place], message: int) -> None:
    pass


def problem(status):
    return Response(status, {"content-type": "application/problem+json"}, b'{"detail": "why"}')


def answer(status, reason=""):
    headers = {"statefun-type": "statefun.http/Answer", "statefun-workflow": "failure" if reason else "accepted"}
    return Response(status, headers, json.dumps({"reason": reason}).encode() if reason else b"")


def page(*ids, **rest):
    addresses = [{"runs": [{"id": id, "state": "done", "time": f"2026-01-0{id}T00:00:00Z"}]} for id in ids]
    return Response(200, {}, json.dumps({"addresses": addresses, "missing": []} | rest).encode())


DOWN, BROKEN = NoResponse("refused", was_sent=False), NoResponse("reset", was_sent=True)
COMMITTED = Response(202, {"location": "/shop/order/o?request=1"}, b"")


class Lab:
    def __init__(self):
        self.now, self.requests = 0.0, []
        self.client = Operations(app, Workers(["http://a/", "http://b/prefix"], "web"), Workers("http://admin", "admin"), 30)
        self.run = self.client.workflow(order, "o")

    def play(self, plan, *responses):
        """The last response comes again and again."""
        got = None
        try:
            while True:
                step, got = plan.send(got), None
                if isinstance(step, Request):
                    got = responses[min(len(self.requests), len(responses) - 1)]
                    self.requests.append(step)
                self.now += 0.01 if isinstance(step, Request) else step
        except StopIteration as end:
            return end.value


@pytest.fixture
def lab(monkeypatch):
    lab = Lab()
    monkeypatch.setattr(_exchange, "monotonic", lambda: lab.now)
    return lab


@pytest.mark.parametrize(
    ("responses", "outcome"),
    [
        ([DOWN], Unavailable),
        ([problem(503)], Unavailable),
        ([Response(503, {}, b"of a proxy")], OutcomeUnknown),
        ([Response(200, {}, b"of another server")], OutcomeUnknown),
        ([BROKEN, DOWN], OutcomeUnknown),
        ([problem(504), problem(503)], OutcomeUnknown),
        ([problem(502)], OutcomeUnknown),
        ([DOWN, problem(401)], Refused),
        ([BROKEN, problem(401)], OutcomeUnknown),
        ([BROKEN, answer(409, "another start")], Refused),
        ([COMMITTED], Pending),
        ([COMMITTED, DOWN], Pending),
        ([COMMITTED, problem(404)], ClientError),
        ([problem(404)], ClientError),
        ([COMMITTED, problem(400)], Refused),
    ],
)
def test_an_error_claims_only_what_the_answers_prove(lab, responses, outcome):
    with pytest.raises(outcome, match="Place for shop/order/o") as caught:
        lab.play(lab.run.start(Place(), None), *responses)
    assert {each.headers["Idempotency-Key"] for each in lab.requests if each.method == "POST"} == {f'"{caught.value.key}"'}
    assert caught.type is outcome
    assert lab.now < 31
    assert len(lab.requests) < 70


def test_a_message_goes_to_the_next_worker_and_is_not_sent_again_once_committed(lab):
    lab.play(lab.run.signal(Approve(), None, False), BROKEN, COMMITTED, DOWN, answer(204))
    assert [f"{each.method} {each.url}" for each in lab.requests] == [
        "POST http://a/shop/order/o",
        "POST http://b/prefix/shop/order/o",
        "GET http://b/prefix/shop/order/o?request=1",
        "GET http://a/shop/order/o?request=1",
    ]
    assert {each.headers["Authorization"] for each in lab.requests} == {"Bearer web"}


def test_a_message_with_a_given_key_may_have_been_sent_before(lab):
    with pytest.raises(OutcomeUnknown):
        lab.play(lab.run.signal(Approve(), "mine", False), DOWN)


def test_equal_sets_give_equal_bodies(lab):
    @dataclass
    class Tags:
        tags: set[int]

    for tags in ([0, 8], [8, 0]):  # which collide, so that the first stays in front
        lab.play(lab.client.send(till, "a", Tags(set(tags)), "mine"), COMMITTED)
    assert lab.requests[0].content == lab.requests[1].content


def test_send_raises_a_refusal_that_is_at_hand(lab):
    with pytest.raises(Refused, match="needs a new key"):
        lab.play(lab.client.send(order, "o", Place(), "mine"), answer(409, "another start"))


def test_the_acceptance_of_a_start_is_not_taken_for_its_result(lab):
    with pytest.raises(Pending):
        lab.play(lab.run.call(Place(), "mine", None), answer(204), COMMITTED)


@pytest.mark.parametrize("key", ["mine", None])
def test_one_caller_too_many_is_not_told_to_start_again(lab, key):
    with pytest.raises(Pending, match=r"call result\(\)") as raised:
        lab.play(lab.run.call(Place(), key, None), answer(429, TOO_MANY_CALLERS))
    assert "new key" not in str(raised.value)


def test_send_returns_at_the_commit(lab):
    lab.play(lab.client.send(order, "o", Place(), None), COMMITTED)
    assert [each.headers["Prefer"] for each in lab.requests] == ["respond-async"]


def test_a_result_is_asked_for_again_if_the_question_is_forgotten(lab):
    result = Response(200, {"statefun-type": "io.statefun.types/string"}, b"paid")
    assert lab.play(lab.run.result(None), COMMITTED, problem(404), answer(429, TOO_MANY_CALLERS), result) == "paid"
    assert [each.method for each in lab.requests] == ["POST", "GET", "POST", "POST"]


def test_a_list_has_the_newest_runs_of_all_pages_and_partitions(lab):
    pages = page("1", "3", cursor="c"), page("2", missing=[{}]), page("2", "4")
    assert [each.id for each in lab.play(lab.client.runs(order, None, "", 3), *pages)] == ["4", "3", "2"]
    assert ["cursor=c" in each.url for each in lab.requests] == [False, True, True]
    assert {each.headers["Authorization"] for each in lab.requests} == {"Bearer admin"}
    with pytest.raises(Unavailable, match="partitions do not answer"):
        lab.play(lab.client.runs(order, None, "", 3), page("1", missing=[{}]))


def test_a_state_that_cannot_be_read_does_not_seem_to_have_its_default(lab):
    with pytest.raises(TypeError, match="secret"):
        lab.play(lab.client.state(till, "a", Place))
    with pytest.raises(ClientError, match="Check the URL"):
        lab.play(lab.client.state(sf.Function("other/till"), "a", Place), problem(404))


def test_a_map_does_not_seem_to_be_empty(lab):
    state = make_dataclass("State", [("orders", sf.Map[str, int], field(default_factory=sf.Map))])
    with pytest.raises(TypeError, match="cannot read the Map orders"):
        lab.play(lab.client.state(sf.Function("other/till"), "a", state))


def test_a_start_cannot_be_sent_as_a_signal(lab):
    with pytest.raises(TypeError, match="shop/Place is no signal"):
        lab.play(lab.run.signal(Place(), None, False))


def test_web_true_opens_neither_retries_nor_the_signals_of_topics():
    assert [name.partition("/")[2] for name in app.functions()[0].web] == ["Place", "Status", "Approve", "Result", "Cancel"]


def test_a_client_is_told_the_class_of_a_failure_but_not_its_attributes():
    class CardExpired(Failed):
        pass

    error = CardExpired("expired")
    error.card = "4111"
    told = json.dumps(without_values(failure_of(error)).raised)
    assert ("CardExpired" in told, "4111" in told) == (True, False)


@pytest.mark.parametrize("name", ["Client", "WorkflowHandle"])
def test_the_async_client_has_the_methods_of_the_blocking_one(name):
    def methods(cls):
        own = {key: each for key, each in vars(cls).items() if key == "__init__" or not key.startswith("_")}
        return {key: (str(inspect.signature(each)).replace("Async", ""), each.__doc__) for key, each in own.items()}

    assert methods(getattr(client, name)) == methods(getattr(client, f"Async{name}"))


@pytest.mark.parametrize("status", [425, 507, 520, 599])
def test_a_status_of_a_gateway_is_retried_by_its_class(lab, status):
    lab.play(lab.run.start(Place(), None), Response(status, {}, b""), answer(204))
    assert len(lab.requests) == 2


@pytest.mark.parametrize(("after", "seconds"), [("3", 3), ("Thu, 01 Jan 2026 00:00:05 GMT", 5), ("soon", 0), ("-1", 0)])
def test_retry_after_holds_for_the_url_that_has_said_it(lab, after, seconds):
    busy = Response(429, {"retry-after": after, "date": "Thu, 01 Jan 2026 00:00:00 GMT"}, b"")
    lab.play(lab.run.start(Place(), None), busy, busy, answer(204))
    assert (len(lab.requests), int(lab.now)) == (3, seconds)


def test_the_client_does_not_wait_for_a_retry_after_its_time_out(lab):
    with pytest.raises(Unavailable, match="Retry-After is 60 s"):
        lab.play(lab.run.result(None), Response(503, {"retry-after": "60"}, b""))
    assert (len(lab.requests), int(lab.now)) == (2, 0)


def test_a_redirect_is_named(lab):
    with pytest.raises(ClientError, match="status 308 redirects to https://a/"):
        lab.play(lab.run.start(Place(), None), Response(308, {"location": "https://a/"}, b""))


class Declined(Failed):
    def __init__(self, code, keeps):
        super().__init__(f"declined: {code}")
        if keeps:
            self.code = code


@pytest.mark.parametrize("keeps", [False, True])
def test_the_failure_of_a_run_can_be_pickled(lab, keeps):
    body = msgspec.json.encode(without_values(failure_of(Declined(51, keeps))))
    with pytest.raises(Declined) as caught:
        lab.play(lab.run.result(None), answer(422, "failed")._replace(body=body))
    error = caught.value
    for _ in range(2):
        error = pickle.loads(pickle.dumps(error))
        assert (isinstance(error, Declined), str(error)) == (True, "declined: 51")
    with pytest.raises(AttributeError, match="clients get no attributes" if keeps else "code"):
        _ = error.code


@pytest.mark.parametrize("got", [Response(200, {}, b"{}"), problem(404)])
def test_a_state_that_the_worker_hides_does_not_pass_in_silence(lab, got):
    state = make_dataclass("State", [("cents", int, 0)])
    hiding, showing = (got._replace(headers={**got.headers, "etag": "x", "statefun-readable": each}) for each in ("other", "other,%63ents"))
    assert lab.play(lab.client.state(till, "a", state), showing) == state()
    for function in till, sf.Function("other/till"):
        with pytest.raises(ClientError, match=r"does not let clients read \['cents'\]"):
            lab.play(lab.client.state(function, "a", state), hiding)


def test_a_client_may_read_a_part_of_a_nested_class(lab):
    part = make_dataclass("Sum", [("cents", int)])
    state = make_dataclass("State", [("sum", part | None, None)])
    got = Response(200, {"etag": "x"}, b'{"sum":{"cents":5,"points":7}}')
    assert lab.play(lab.client.state(sf.Function("other/till"), "a", state), got) == state(part(5))


@pytest.mark.parametrize("id", ["a", 0, UUID(int=7)])
def test_a_number_or_a_uuid_is_an_id_and_a_key(lab, id):
    lab.play(lab.client.workflow(order, id).start(Place(), id), answer(204))
    (sent,) = lab.requests
    assert (sent.url, sent.headers["Idempotency-Key"]) == (f"http://a/shop/order/{id}", f'"{id}"')
    assert sent.headers["Statefun-Id-Sha256"] == sha256(str(id).encode()).hexdigest()


@pytest.mark.parametrize("id", [True, None, 1.0, ""])
def test_nothing_else_is_an_id(lab, id):
    with pytest.raises(ValueError, match="an int or a UUID"):
        lab.play(lab.client.send(till, id, 1, None))


@pytest.mark.parametrize(("earlier", "version"), [({}, "2"), ([], None)])
def test_only_a_start_of_numbered_versions_names_its_version(lab, earlier, version):
    own = sf.App("shop")

    @own.workflow(signals=[Approve], version=2, earlier=earlier)
    async def claim(wf: Workflow, place: Place) -> None:
        pass

    for message in Place(), Approve():
        lab.play(Operations(own, Workers("http://a", None), None, 30).send(claim, "c", message, None), COMMITTED)
    assert [each.headers.get("Statefun-Workflow-Version") for each in lab.requests] == [version, None]


def test_a_start_that_may_wait_for_its_version_says_so(lab):
    own = sf.App("shop")

    @own.workflow(version=2, earlier={})
    async def claim(wf: Workflow, place: Place) -> None:
        pass

    run = Operations(own, Workers("http://a", None), None, 30).workflow(claim, "c")
    with pytest.raises(Pending, match="no server has version=2 yet"):
        lab.play(run.start(Place(), None), COMMITTED)


def test_only_a_cancel_that_says_so_can_cut_a_compensation_short(lab, monkeypatch):
    async def play(_, plan):
        return lab.play(plan, answer(200))

    monkeypatch.setattr(client._blocking, "run", lambda _, plan: lab.play(plan, answer(200)))
    monkeypatch.setattr(client._async, "run_async", play)
    for options in ({}, {"again": True}):
        client.Client(app, "http://a").workflow(order, "o").cancel(**options)
        asyncio.run(client.AsyncClient(app, "http://a").workflow(order, "o").cancel(**options))
    assert [json.loads(each.content).get("number") for each in lab.requests] == [1, 1, None, None]

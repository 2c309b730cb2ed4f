"""Tombstones, forgetting an address, and workers that have neither."""

import struct
from dataclasses import dataclass, field
from datetime import timedelta

import pytest
from test_server import call, play

import statefun_kafka as sf
from statefun_kafka import TOMBSTONE
from statefun_kafka._app.features import offer
from statefun_kafka._app.forgotten import warn_of_lost_change
from statefun_kafka._app.module import Addresses, required_features, write
from statefun_kafka.testing import Record, TestKit
from statefun_kafka.workflow import Workflow

HOUR = timedelta(hours=1)
app = sf.App("test", backlog_order="arrival")


@dataclass
class Customer:
    visits: int = 0


@app.function(topic="in")
async def customer(ctx: sf.Context[Customer], message: str) -> None:
    for word in message.split():
        if word == "erase":
            ctx.forget()
            ctx.publish("out", sf.TOMBSTONE)
        elif word == "visit":
            ctx.state.visits += 1
            ctx.send(customer, ctx.id, "own", after=HOUR)
            ctx.send(customer, ctx.id, "token", after=HOUR, token="t")
            ctx.send(customer, "other", "other", after=HOUR)
        else:
            ctx.publish("timers", word)


@app.function
async def talk(ctx: sf.Context, message: str) -> None:
    ctx.publish("out", None if message == "none" else TOMBSTONE, key="" if message == "no key" else None)


@app.workflow
async def erasure(wf: Workflow, message: str) -> None:
    wf.publish("out", sf.TOMBSTONE)
    await wf.sleep(HOUR)
    wf.publish("out", "done")


@pytest.mark.parametrize("seed", [None, *range(10)])
def test_a_forgotten_address_keeps_nothing_although_its_timers_become_due_in_an_outage(seed):
    kit = TestKit(app, seed=seed)
    kit.send(customer, "ada", "visit")
    with kit.outage():
        kit.send(customer, "ada", "erase")
        kit.advance(2 * HOUR)
    assert kit.published("out") == [Record("ada", sf.TOMBSTONE)]
    assert kit.published("timers") == [Record("other", "other")]
    assert not kit._states


@pytest.mark.parametrize("messages", ["visit erase visit", "visit,erase visit", "visit erase,visit", "visit,erase,visit"])
def test_what_follows_forgetting_is_kept(messages):
    kit = TestKit(app)
    for message in messages.split(","):
        kit.send(customer, "ada", message)
    kit.advance(HOUR)
    assert kit.state(customer, "ada") == Customer(1)
    assert sorted(each.value for each in kit.published("timers")) == ["other", "other", "own", "token"]


def test_none_is_refused_because_it_would_delete_no_key():
    with pytest.raises(ValueError, match=r"None cannot be published to out.*publish sf\.TOMBSTONE"):
        TestKit(app).send(talk, "ada", "none")


def test_a_tombstone_needs_a_key():
    with pytest.raises(ValueError, match="needs the key"):
        TestKit(app).send(talk, "ada", "no key")


def test_a_workflow_publishes_a_tombstone_once():
    kit = TestKit(app)
    kit.send(erasure, "ada", "go")
    kit.advance(HOUR)
    assert kit.published("out") == [Record("ada", sf.TOMBSTONE), Record("ada", "done")]


def test_a_workflow_waits_for_the_offer():
    before = offer.set("forget")
    try:
        with pytest.raises(sf.Busy, match="tombstones"):
            TestKit(app).send(erasure, "ada", "go")
    finally:
        offer.reset(before)


@pytest.mark.parametrize(("offered", "status"), [(None, 429), (b"forget", 429), (b"later, tombstones", 200)])
def test_each_call_of_a_bundle_has_the_offer_of_its_request(offered, status, caplog):
    headers = [(b"content-type", b"application/x-statefun-calls"), *([(b"statefun-features", offered)] if offered else [])]
    parts = []

    async def receive():
        return {"type": "http.request", "body": b"\x00SF\x01" + struct.pack(">II", 0, len(call("x"))) + call("x")}

    async def send(part):
        parts.append(part.get("body", b""))

    play(sf.asgi(app, open=True)({"type": "http", "method": "POST", "headers": headers}, receive, send))
    assert struct.unpack_from(">H", b"".join(parts), 6) == (status,)
    assert ("upgrade the worker" in caplog.text) == (status == 429)


def test_the_module_requires_what_the_code_names():
    assert write(app, Addresses()).endswith("kind: statefun-kafka.v1/requires\nspec:\n  features: [forget, tombstones]\n")


@pytest.mark.parametrize(
    ("helper", "features"),
    [
        (lambda c: c.forget(), ["forget"]),
        (lambda ctx: ctx.forget(), ["forget"]),
        (lambda ctx: ctx.publish("out", sf.TOMBSTONE), ["tombstones"]),
        (lambda ctx: ctx.publish("out", TOMBSTONE), ["tombstones"]),
        (lambda ctx: ctx.state.result.forget() or ctx.state.TOMBSTONE, []),
    ],
)
def test_features_are_found_in_helpers_and_not_on_other_objects(helper, features):
    other = sf.App("other")

    @other.function
    def function(c: sf.Context, message: str) -> None:
        helper(c)

    assert required_features(other) == features


@dataclass
class Profile:
    erased: bool = False
    large: list[int] = field(default_factory=list)
    tags: sf.Map[str, list[int]] = field(default_factory=sf.Map)


@pytest.mark.parametrize(
    ("use", "lost"),
    [
        (lambda old: (old.erased, old.large, old.tags["stored"], old.tags["new"]), []),
        (lambda old: setattr(old, "erased", True), ["erased"]),
        (lambda old: old.large.append(1), ["large"]),
        (lambda old: old.tags.update({"mail": []}), ["tags"]),
        (lambda old: old.tags["stored"].append(1), ["tags"]),
        (lambda old: setattr(old, "tags", sf.Map()), ["tags"]),
    ],
)
def test_a_change_of_the_state_from_before_forgetting_is_logged_once(use, lost, caplog):
    own = sf.App("test")

    @own.function
    async def profile(ctx: sf.Context[Profile], message: str) -> None:
        state = ctx.state
        state.tags[message] = []
        if message == "stored":
            state.large = list(range(10_000))
        else:
            ctx.forget()
            use(state)

    warn_of_lost_change.cache_clear()
    kit = TestKit(own)
    for message in ["stored", "new"] * 2:
        kit.send(profile, "ada", message)
    assert [each.args[1] for each in caplog.records if "ctx.forget()" in each.msg] == lost
    assert not kit._states


def test_a_state_that_is_assigned_again_after_forgetting_is_saved_without_a_warning(caplog):
    own = sf.App("test")

    @own.function
    async def visit(ctx: sf.Context[Customer], message: str) -> None:
        state = ctx.state
        ctx.forget()
        state.visits = 7
        ctx.state = state

    kit = TestKit(own)
    kit.send(visit, "ada", "")
    assert kit.state(visit, "ada") == Customer(7)
    assert "ctx.forget()" not in caplog.text


def test_a_field_that_is_carried_over_to_the_new_state_changes_without_a_warning(caplog):
    own = sf.App("test")

    @own.function
    async def carry(ctx: sf.Context[Profile], message: str) -> None:
        kept = ctx.state.large
        ctx.forget()
        ctx.state.large = kept
        ctx.state.large.append(1)

    kit = TestKit(own)
    kit.send(carry, "ada", "")
    assert kit.state(carry, "ada").large == [1]
    assert "ctx.forget()" not in caplog.text

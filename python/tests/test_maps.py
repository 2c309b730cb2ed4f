"""Maps in the state: what a function sees, what it asks for, and what is refused."""

import asyncio
import copy
import gc
import struct
import sys
from contextlib import suppress
from dataclasses import dataclass, field, make_dataclass, replace
from datetime import datetime, timedelta
from itertools import count
from typing import Annotated, Any

import msgspec
import pytest
from test_server import play

import statefun_kafka as sf
from statefun_kafka._app.module import required_features
from statefun_kafka._codec.kept import Keeper
from statefun_kafka._wire.maps import Scan, View, read_wanted, write_view
from statefun_kafka._wire.protobuf import address, function_head
from statefun_kafka.testing import AsyncTestKit, Deployment, TestKit
from statefun_kafka.testing._answer import read_answer, write_call

HOUR = timedelta(hours=1)
F = "test/f"


@dataclass
class Order:
    cents: int = 0
    tags: list[str] = field(default_factory=list)


def holder(annotation, factory=sf.Map):
    return make_dataclass("Holder", [("m", annotation, field(default_factory=factory)), ("n", int, 0)])


Counts = holder(sf.Map[str, int])
Orders = holder(sf.Map[str, Order])
Queue = holder(sf.Map[int, int])


def app_of(state, code, takes=str | int, **options):
    """An application whose function publishes what the code returns."""
    app = sf.App("test")

    @app.function(**options)
    async def f(ctx: sf.Context[state], message: takes) -> None:
        result = code(ctx, message)
        ctx.publish("out", repr(await result if asyncio.iscoroutine(result) else result))

    return app


def results(kit):
    return [each.value for each in kit.published("out")]


def add(ctx, key):
    ctx.state.m[key] = ctx.state.m.get(key, 0) + 1
    ctx.state.n += 1


def by_key(key):
    return {"m": [key]}


def in_one_batch(state, *steps, entries=(), **options):
    """A kit after a batch with one message for each step."""
    kit = TestKit(app_of(state, lambda ctx, at: steps[at](ctx), prefetch=lambda _: None), **options)
    kit.put_entries(F, "a", "m", dict(entries))
    kit.send_all(F, "a", *range(len(steps)))
    return kit


def request(app, stored, *messages, id="a"):
    return write_call(address(function_head(F), id), {b"m": stored, b"n": None}, [(b"", app._encode(each)) for each in messages])


def view(entries=(), covered=(), types="text]io.statefun.types/long"):
    return f"statefun.kafka.view[{types}".encode(), write_view(View(dict(entries), list(covered)))


def answer_to(app, stored, *messages):
    return read_answer(asyncio.run(app.call(request(app, stored, *messages))))


def model():
    pydantic = pytest.importorskip("pydantic")
    return pydantic.create_model("Holder", m=(sf.Map[str, int], pydantic.Field(default_factory=sf.Map)), n=(int, 0))


class Struct(msgspec.Struct):
    m: sf.Map[str, int] = msgspec.field(default_factory=sf.Map)
    n: int = 0


@dataclass(slots=True)
class Large:
    m: Annotated[sf.Map[str, int], sf.State(name="other")] = field(default_factory=sf.Map[str, int])
    n: int = 0
    text: str = field(default_factory=lambda: "x".ljust(5000))


@dataclass
class Hooked(Counts):
    has_x: bool = field(init=False)

    def __post_init__(self):
        self.has_x = "x" in self.m


@pytest.mark.parametrize("state", [lambda: Counts, lambda: Struct, lambda: Large, model])
def test_each_kind_of_state_can_have_a_map(state):
    cls = state()
    kit = TestKit(app_of(cls, add), repeat=True)
    kit.send_all(F, "a", "y", "x", "y")
    assert list(kit.entries(F, "a", "m").items()) == [("x", 1), ("y", 2)]
    assert kit.state(F, "a") == cls(m=sf.Map({"x": 1, "y": 2}), n=3)
    assert kit.entries(F, "b", "m") == {}
    assert [kit.calls(F), kit.calls(F)] == [6, 0]


def test_a_post_init_can_read_a_map():
    kit = TestKit(app_of(Hooked, lambda ctx, key: add(ctx, key) or ctx.state.has_x))
    kit.send_all(F, "a", "x", "y")
    assert results(kit) == ["False", "True"]


def test_the_async_kit_asks_too():
    kit = AsyncTestKit(app_of(Counts, add))
    kit.put_entries(F, "a", "m", {"x": 5})
    asyncio.run(kit.send(F, "a", "x"))
    assert (kit.entries(F, "a", "m"), kit.calls(F)) == ({"x": 6}, 2)


def test_writes_need_no_read():
    kit = in_one_batch(
        Counts,
        lambda ctx: ctx.state.m.update({"": 0}) or ctx.state.m.discard("x"),
        lambda ctx: (ctx.state.m[""], "x" in ctx.state.m, ctx.state.m.range(limit=0), ctx.state.m.range("b", "a", limit=1)),
        entries={"x": 1, "y": 2},
    )
    assert (results(kit)[1], kit.entries(F, "a", "m"), kit.calls(F)) == ("(0, False, [], [])", {"": 0, "y": 2}, 1)


def test_a_read_names_its_message_and_no_later_one_runs():
    ran = []
    app = app_of(Counts, lambda ctx, key: ran.append(key) or add(ctx, key))
    assert read_wanted(answer_to(app, view({b"x": b""}), "x", "y", "z").wanted) == ({b"m": {b"y": None}}, 2)
    assert ran == ["x", "y"]


def test_a_range_asks_for_its_rest_and_for_as_many_more_as_the_call_has_deleted():
    app = app_of(Counts, lambda ctx, _: ctx.state.m.discard("d") or ctx.state.m.discard("z") or ctx.state.m.range(stop="x", limit=3))
    assert read_wanted(answer_to(app, view({b"a": b""}, [(b"", b"c")]), "").wanted) == ({b"m": {Scan(b"c", b"x", 3, False): None}}, 1)


async def read(ctx, key):
    await asyncio.sleep(0)
    return ctx.state.m[key]


async def gathered(ctx, _):
    return sum(await asyncio.gather(read(ctx, "x"), read(ctx, "y")))


async def gathered_with_errors(ctx, _):
    return sum(await asyncio.gather(read(ctx, "x"), read(ctx, "y"), return_exceptions=True))


async def grouped(ctx, _):
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(read(ctx, key)) for key in "xy"]
    return sum(each.result() for each in tasks)


async def in_thread(ctx, _):
    return sum((await asyncio.to_thread(ctx.state.m.get_many, ["x", "y", "z"])).values())


def swallowed(ctx, _):
    with suppress(BaseException):
        return ctx.state.m["y"] + 1
    ctx.state.m.clear()


def turned_into_a_refusal(ctx, _):
    with suppress(BaseException):
        return ctx.state.m["y"] + 1
    raise sf.InvalidMessage("no entry")


@pytest.mark.parametrize("code", [gathered, gathered_with_errors, grouped, in_thread, swallowed, turned_into_a_refusal])
def test_what_stands_around_a_read_changes_nothing(code):
    kit = TestKit(app_of(Counts, code))
    kit.put_entries(F, "a", "m", {"x": 1, "y": 2})
    kit.send(F, "a", "")
    assert (results(kit), kit.calls(F), kit.entries(F, "a", "m")) == (["3"], 2, {"x": 1, "y": 2})


def test_an_object_under_two_keys_is_two_objects_for_the_next_message():
    kit = in_one_batch(Orders, lambda ctx: ctx.state.m.update(dict.fromkeys("xy", Order())), lambda ctx: ctx.state.m["x"].tags.append("t"))
    assert kit.entries(F, "a", "m") == {"x": Order(0, ["t"]), "y": Order()}


def test_an_entry_that_another_program_has_written_is_not_written_back():
    app = app_of(Orders, lambda ctx, key: ctx.state.m[key])
    answer = answer_to(app, view({b"x": b'{"unknown": null, "cents": 5}'}, types="text]test/json"), "x")
    assert (answer.states, len(answer.outputs)) == ({}, 1)


@pytest.mark.parametrize(("kind", "value"), [(None, None), (int | None, None), (bool, False), (str, ""), (bytes, b""), (set[int], set())])
def test_an_empty_value_is_an_entry(kind, value):
    kit = in_one_batch(holder(sf.Map[str, kind]), lambda ctx: ctx.state.m.update({"y": ctx.state.m["x"]}), entries={"x": value})
    assert kit.entries(F, "a", "m") == {"x": value, "y": value}


def test_a_copy_of_the_state_keeps_the_map():
    kit = in_one_batch(Counts, lambda ctx: setattr(ctx, "state", replace(ctx.state, n=1)), entries={"x": 1})
    assert kit.state(F, "a") == Counts(sf.Map({"x": 1}), 1)


Expiring = holder(Annotated[sf.Map[str, Order], sf.State(expire_after_write=2 * HOUR)])


def test_each_entry_expires_after_its_own_write():
    kit = TestKit(app_of(Expiring, lambda ctx, key: ctx.state.m.range(limit=9) and ctx.state.m.update({key: Order()})))
    kit.put_entries(F, "a", "m", {"x": Order(), "y": Order()})
    kit.advance(HOUR)
    kit.send(F, "a", "y")
    kit.advance(HOUR)
    assert list(kit.entries(F, "a", "m")) == ["y"]
    kit.advance(HOUR)
    assert not kit.entries(F, "a", "m")


@pytest.mark.parametrize("seed", [None, 1, 2])
def test_expiry_waits_for_earlier_records(seed):
    kit = TestKit(app_of(Expiring, lambda ctx, key: key in ctx.state.m, prefetch=by_key), seed=seed)
    kit.put_entries(F, "a", "m", {"x": Order()})
    with kit.outage():
        for _ in range(3):
            kit.send(F, "a", "x")
            kit.advance(HOUR)
        assert not kit.entries(F, "a", "m")
    assert results(kit) == ["True", "True", "False"]


@pytest.mark.parametrize(
    "prefetch", [by_key, {str: by_key}, {str | int: by_key}, lambda ctx, _: {"m": [sf.Range(prefix=ctx.id, limit=1000)]}]
)
def test_with_prefetch_a_batch_takes_two_requests(prefetch):
    kit = TestKit(app_of(Counts, add, prefetch=prefetch))
    kit.put_entries(F, "a", "m", {"a7": 1})
    kit.send_all(F, "a", *(f"a{n}" for n in range(1000)))
    assert (kit.calls(F), sum(kit.entries(F, "a", "m").values())) == (2, 1001)


@pytest.mark.parametrize(
    ("prefetch", "logged"),
    [
        (lambda _: {"m": ["other"]}, ""),
        ({int: by_key}, ""),
        (lambda key: key.id, "AttributeError"),
        (lambda key: [key], "must return a dict"),
        (lambda key: {"n": [key]}, "no Map of the state"),
        (lambda key: {"m": key}, "needs a list"),
        (lambda key: {"m": [key * 200]}, "may have 127"),
        (lambda ctx, _: ctx.state, "neither state nor effects"),
    ],
)
def test_a_wrong_prefetch_only_costs_requests(prefetch, logged, caplog):
    kit = TestKit(app_of(Counts, add, prefetch=prefetch))
    kit.send_all(F, "a", "x", "y", "x")
    assert kit.entries(F, "a", "m") == {"x": 2, "y": 1}
    assert kit.calls(F) > 2
    assert logged in caplog.text
    assert len(caplog.records) == bool(logged)


@pytest.mark.parametrize("prefetch", [lambda key: {"m": [key]}, lambda _: {"m": sf.Range(limit=5)}])
def test_only_a_single_message_fails_for_reading_too_much(prefetch):
    def code(ctx, key):
        return len(ctx.state.m.range(limit=5) if key < 0 else ctx.state.m[key])

    kit = TestKit(app_of(holder(sf.Map[int, bytes]), code, prefetch=prefetch))
    kit.put_entries(F, "a", "m", dict.fromkeys(range(5), bytes(1_000_000)))
    kit.send_all(F, "a", *range(5))
    assert results(kit) == ["1000000"] * 5
    with pytest.raises(AssertionError, match=r"test/f: one message reads more than 4 MiB.*limit.*get_many"):
        kit.send(F, "a", -1)


def test_only_a_single_message_fails_for_changing_too_much():
    kit = TestKit(app_of(Queue, lambda ctx, n: ctx.state.m.update(dict.fromkeys(range(n, 2 * n), 0)), prefetch=lambda _: None))
    id = "a" * 100_000  # The row of each entry repeats it.
    kit.send_all(F, id, 150, 300)
    assert (len(kit.entries(F, id, "m")), kit.calls(F)) == (450, 3)
    with pytest.raises(AssertionError, match="32 MiB of keys: change fewer"):
        kit.send(F, id, 450)


def test_a_message_may_ask_a_thousand_times():
    clock = count()
    kit = TestKit(app_of(Queue, lambda ctx, _: next(clock) in ctx.state.m))
    with pytest.raises(AssertionError, match=r"asked for entries 1000 times.*get_many"):
        kit.send(F, "a", 0)
    assert next(clock) == 1001


def test_a_range_that_ends_later_in_each_round_gets_covered():
    clock = count(10)
    kit = in_one_batch(Queue, lambda ctx: ctx.state.m.range(stop=next(clock), limit=9), entries={1: 1, 500: 2})
    assert (results(kit), kit.calls(F)) == (["[(1, 1)]"], 3)


def test_the_size_of_a_record_limits_each_entry_and_not_their_sum():
    small = Deployment(record_bytes=2000)
    kit = in_one_batch(Queue, lambda ctx: ctx.state.m.update((n, n**3) for n in range(1000)), deployment=small)
    assert len(kit.entries(F, "a", "m")) == 1000
    with pytest.raises(AssertionError, match="an entry of the map m: it has"):
        in_one_batch(holder(sf.Map[int, bytes]), lambda ctx: ctx.state.m.update({1: ctx.random().randbytes(2000)}), deployment=small)


def test_the_work_of_a_busy_queue_grows_with_its_messages():
    def rotate(ctx, _):
        ((key, value),) = ctx.state.m.range(limit=1)
        del ctx.state.m[key]
        ctx.state.m[key + 1000] = value

    def lines_run(size):
        kit, lines, before = TestKit(app_of(Queue, rotate, prefetch=lambda _: {"m": sf.Range(limit=size)})), count(), sys.gettrace()
        kit.put_entries(F, "a", "m", dict.fromkeys(range(size), 0))

        def trace(*_):
            next(lines)
            return trace

        gc.collect()  # The finalizers of earlier tests would count.
        sys.settrace(trace)
        try:
            kit.send_all(F, "a", *range(size))
        finally:
            sys.settrace(before)
        assert (kit.calls(F), min(kit.entries(F, "a", "m"))) == (2, 1000)
        return next(lines)

    assert lines_run(600) < 3.3 * lines_run(200)  # A request of under 16 KiB would take a quicker parser.


def keep_over_forget(ctx):
    before = ctx.state
    ctx.forget()
    ctx.state = before


@pytest.mark.parametrize(
    ("code", "text"),
    [
        (lambda ctx: len(ctx.state.m), "no len: count"),
        (lambda ctx: [*ctx.state.m], r"range\(limit=100\)"),
        (lambda ctx: ctx.state.m.items(), r"range\(limit=100\)"),
        (lambda ctx: not ctx.state.m, "no truth value"),
        (lambda ctx: ctx.state.m == {}, "map m cannot be compared"),
        (lambda ctx: copy.deepcopy(ctx.state), "map m cannot be copied"),
        (lambda ctx: ctx.state.m["none"], "none"),
        (lambda ctx: ctx.state.m.get_many("xy"), "has got one text"),
        (lambda ctx: ctx.state.m.range(limit=None), "limit=None"),
        (lambda ctx: ctx.state.m.get(1), "map m has int where str is declared"),
        (lambda ctx: ctx.state.m.discard("é" * 64), "map m has 128 bytes"),
        (lambda ctx: ctx.state.m.update({"x": "text"}), "entry of the map m cannot be saved"),
        (lambda ctx: ctx.state.m["x"].tags.append(1), r"m\[…\].tags\[0\]"),
        (lambda ctx: ctx.state.m["x"].tags.append(sf.Map()), "a Map can only be a field"),
        (lambda ctx: ctx.publish("out", ctx.state), "value.m cannot be written: a Map can only be a field"),
        (lambda ctx: ctx.send(F, "b", ctx.state.m), "a Map can only be a field"),
        (lambda ctx: ctx.send("other/g", "b", ctx.state), "a Map can only be a field"),
        (lambda ctx: setattr(ctx.state, "m", {}), "cannot become a dict"),
        (lambda ctx: setattr(ctx.state, "m", sf.Map({1: Order()})), "has int where str is declared"),
        (keep_over_forget, "a forgotten state"),
    ],
)
def test_a_wrong_use_fails_the_call_and_changes_nothing(code, text):
    kit = TestKit(app_of(Orders, lambda ctx, _: ctx.state.m.update({"y": Order()}) or code(ctx)))
    kit.put_entries(F, "a", "m", {"x": Order()})
    with pytest.raises((TypeError, ValueError, AttributeError, KeyError), match=text):
        kit.send(F, "a", "")
    assert kit.entries(F, "a", "m") == {"x": Order()}


def test_a_model_with_a_map_is_not_published():
    with pytest.raises(ValueError, match="a Map can only be a field"):
        in_one_batch(model(), lambda ctx: ctx.publish("out", ctx.state))


@pytest.mark.parametrize(("annotation", "value"), [(Any, sf.Map()), (sf.Map[str, int], sf.Map()), (Counts, Counts())])
def test_a_journal_takes_no_map(annotation, value):
    with pytest.raises(ValueError, match="a Map can only be a field"):
        Keeper(annotation).write(value)


def test_a_map_cannot_be_used_after_its_call():
    kept = []
    in_one_batch(Counts, lambda ctx: kept.append(ctx.state.m))
    with pytest.raises(RuntimeError, match="call that has ended"):
        kept[0]["x"] = 1


@pytest.mark.parametrize(
    ("state", "options", "text"),
    [
        (holder(sf.Map), {}, r"sf.Map\[KEY, VALUE\]"),
        (holder(sf.Map[str, int] | None), {}, r"sf.Map\[KEY, VALUE\]"),
        (holder(sf.Map[float, int]), {}, "map m cannot be stored.*float.* cannot be the key"),
        (holder(sf.Map[str, int], dict), {}, "default_factory=sf.Map"),
        (holder(sf.Map[str, int], lambda: sf.Map({"x": 1})), {}, "empty Map"),
        (holder(sf.Map[str, sf.Map[str, int]]), {}, "a Map can only be a field"),
        (holder(list[Counts], list), {}, "a Map can only be a field"),
        (holder(Annotated[sf.Map[str, int], sf.State(expire_after_call=HOUR)]), {}, "use expire_after_write"),
        (holder(sf.Map[str, Annotated[int, sf.State(expire_after_write=HOUR)]]), {}, "within it"),
        (holder(Annotated[sf.Map[str, int], sf.State(name="n")]), {}, "same name"),
        (Counts, {"takes": Counts}, "a Map can only be a field"),
        (Counts, {"read": "m"}, "web clients cannot read a Map"),
        (Order, {"prefetch": by_key}, "has no Map"),
        (Counts, {"prefetch": read}, "plain function"),
        (Counts, {"prefetch": lambda: None}, "must take a message"),
        (Counts, {"prefetch": {Order: by_key}}, "does not take"),
    ],
)
def test_a_wrong_declaration_is_refused(state, options, text):
    with pytest.raises(TypeError, match=text):
        app_of(state, add, **options).functions()


Plain = holder(dict[str, int], dict)


@pytest.mark.parametrize(("old", "new"), [(Plain, Counts), (Counts, Plain), (Counts, holder(sf.Map[str, float]))])
def test_another_type_under_the_same_name_fails_where_something_is_stored(old, new):
    kit = TestKit(app_of(old, add))
    kit.send(F, "a", "x")
    kit.deploy(app_of(new, add))
    kit.send(F, "b", "x")
    assert kit.state(F, "b").m == {"x": 1}
    with pytest.raises(TypeError, match="another name"):
        kit.send(F, "a", "x")


def test_the_module_requires_maps():
    assert required_features(app_of(holder(sf.Map[datetime, int]), add)) == ["map-state"]
    assert required_features(app_of(Plain, add)) == []


def served(app, offered, *calls):
    """The status and the body for each call of one request."""
    headers, parts = [(b"content-type", b"application/x-statefun-calls"), (b"statefun-features", offered)], []

    async def receive():
        frames = (struct.pack(">II", number, len(each)) + each for number, each in enumerate(calls))
        return {"type": "http.request", "body": b"\x00SF\x01" + b"".join(frames)}

    async def send(part):
        parts.append(part.get("body", b""))

    play(sf.asgi(app, open=True)({"type": "http", "method": "POST", "headers": headers}, receive, send))
    answers, body = {}, b"".join(parts)
    while body:
        number, _, status, size = struct.unpack_from(">IHHI", body)
        answers[number], body = (status, body[12 : 12 + size]), body[12 + size :]
    return answers


@pytest.mark.parametrize("stored", [None, (b"statefun.kafka.map[text]io.statefun.types/long", b"generation")])
def test_messages_wait_at_a_worker_without_maps(stored, caplog):
    ran = []
    app = app_of(Counts, lambda *_: ran.append(1))
    assert served(app, b"forget", request(app, stored, "x"))[0][0] == 429
    assert "map-state: upgrade the worker" in caplog.text
    missing = read_answer(served(app, b"forget, map-state", request(app, stored, "x"))[0][1]).missing
    assert missing == {b"m": ("statefun.kafka.map[text]io.statefun.types/long", (0, 0))}
    assert not ran


def test_each_call_of_a_request_asks_for_itself(caplog):
    app = app_of(Counts, read)
    answers = served(app, b"map-state", *(request(app, view({b"y": b""}), key, id=key) for key in "xyz"))
    wanted = [read_wanted(read_answer(answers[number][1]).wanted)[0] for number in range(3)]
    assert wanted == [{b"m": {b"x": None}}, {}, {b"m": {b"z": None}}]
    assert not [each for each in caplog.records if each.name == "statefun_kafka"]

"""A run keeps its values whatever happens to their classes, and has a way on if it fits no version."""

import base64
import itertools
import json
import random
from dataclasses import dataclass, field, make_dataclass
from datetime import timedelta
from typing import Annotated

import msgspec
import pytest
from test_workflow_values import kit_of

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Misfit, Workflow, same_steps
from statefun_kafka.workflow._check import check

MINUTE = timedelta(minutes=1)
KINDS = ["dataclass", "struct", "model"]
ROLES = ["start", "signal", "reply", "step", "paged start", "paged step"]


@dataclass
class Go:
    pass


@dataclass
class Ok:
    pass


def order_class(kind, validate=None, **defaults):
    """A class Order whose fields are numbers. A default that can be called is a factory, and validate changes cents."""
    hook = {"__post_init__": lambda self: setattr(self, "cents", validate(self.cents))} if validate else {}
    pydantic = pytest.importorskip("pydantic") if kind == "model" else None
    declare = pydantic.Field if pydantic else field if kind == "dataclass" else msgspec.field
    fields = [(name, int, declare(default_factory=each) if callable(each) else each) for name, each in defaults.items()]
    if pydantic:
        number = Annotated[int, pydantic.AfterValidator(validate)] if validate else int
        return pydantic.create_model("Order", **{name: (number, default) for name, _, default in fields})
    if kind == "struct":
        return msgspec.defstruct("Order", fields, namespace=hook, omit_defaults=True)
    return make_dataclass("Order", fields, namespace=hook)


class Shop:
    """A run that gets an Order in a role, and publishes it. Each deployment replays the run, which notes the Order that it sees."""

    def __init__(self, role, cls, **given):
        self.role, self.given, self.seen = role, given, []
        self.kit = kit_of(self.app(cls))
        message = sf.Value("t/Order", json.dumps(given).encode())
        if role == "signal":
            self.kit.send("t/order", "a", message)
        self.kit.send("t/order", "a", message if role.endswith("start") else Go())
        self.first = self.seen[0]

    def app(self, cls):
        app = sf.App("t")

        @app.function
        async def replier(ctx: sf.Context, _: Go) -> None:
            ctx.reply(sf.Value("t/Order", json.dumps(self.given).encode()))

        @app.step
        def make() -> cls:
            return cls(**self.given)

        @app.workflow(signals=[cls] if self.role == "signal" else [])
        async def order(wf: Workflow, got: cls if self.role.endswith("start") else Go) -> None:
            if self.role.endswith("step"):
                got = await wf.run(make)
            elif type(got) is Go:
                got = await (wf.receive(cls) if self.role == "signal" else wf.call(replier, "r", got, cls))
            self.seen.append(got)
            wf.publish("charges", got)
            for number in range(100 if self.role.startswith("paged") else 0):
                wf.publish("filler", number)
            while True:
                await wf.sleep(MINUTE)

        return app

    def sees_with(self, cls):
        self.seen.clear()
        self.kit.deploy(app := self.app(cls))
        app.names_mistakes = not self.role.startswith("paged")  # which would be slow
        self.kit.advance(MINUTE)
        return self.seen[-1]


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("role", ROLES)
def test_a_run_keeps_the_defaults_that_it_saw_first_also_of_a_new_field(role, kind):
    serial = itertools.count().__next__
    shop = Shop(role, order_class(kind, cents=1000, serial=serial))
    changed = shop.sees_with(order_class(kind, cents=2000, serial=serial))
    assert (changed.cents, changed.serial) == (1000, shop.first.serial)
    grown = order_class(kind, token=serial, cents=3000, serial=serial)
    first, second = shop.sees_with(grown), shop.sees_with(grown)
    assert (first.cents, first) == (1000, second)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("role", ROLES[:4])
def test_a_validator_has_its_say_once(role, kind):
    def expired(_):
        raise ValueError("the date is past")

    doubling = order_class(kind, lambda cents: 2 * cents, cents=0)
    shop = Shop(role, doubling, cents=5)
    later = [doubling, order_class(kind, expired, cents=0), order_class(kind, cents=0)]
    assert [shop.first.cents, *(shop.sees_with(each).cents for each in later)] == [10] * 4


def sending(make, **options):
    app = sf.App("t")

    @app.workflow(signals=[Ok], **options)
    async def order(wf: Workflow, _: Go) -> None:
        wf.publish("out", make())
        await wf.receive(Ok)
        wf.publish("ends", "end")

    return app


def started(app):
    kit = TestKit(app)
    kit.send("t/order", "a", Go())
    return kit


def export(kit):
    states = [
        (name.decode(), state.value[0].decode(), base64.b64encode(state.value[1]).decode()) for (_, name), state in kit._states.items()
    ]
    lines = [{"function": "t/order", "id": "a", "state": name, "type": type, "bytes": data} for name, type, data in states]
    return [json.dumps(each).encode() for each in ({"export": {}}, *lines)]


def checked(app, lines):
    return [(each.version, each.runs, each.detail) for each in check(app, lines)]


def fits(before, after):
    return checked(sending(after), export(started(sending(before))))[0][0] is not None


@pytest.mark.parametrize("kind", KINDS)
def test_an_object_that_the_code_makes_may_get_new_fields_but_no_other_default(kind):
    fields = {f"f{number}": number for number in range(40)}
    old = order_class(kind, **dict(list(fields.items())[::2]))
    assert fits(old, order_class(kind, **fields))
    assert not fits(old, lambda new=order_class(kind, **fields): new(f1=7))  # noqa: B008
    assert not fits(old, order_class(kind, **fields | {"f0": 7}))
    assert not fits(order_class(kind, cents=1000), order_class(kind, cents=2000))


def test_a_digest_comes_of_what_a_serializer_writes():
    pydantic = pytest.importorskip("pydantic")

    class Money:
        def __init__(self, cents):
            self.cents = cents

    class Bill(pydantic.BaseModel, arbitrary_types_allowed=True):
        amounts: list[Annotated[Money, pydantic.PlainSerializer(lambda money: money.cents)]]

    first, same, other = (Bill(amounts=[Money(cents)]) for cents in (5, 5, 6))
    assert fits(lambda: first, lambda: same)
    assert not fits(lambda: first, lambda: other)


@pytest.mark.parametrize("role", ROLES[:3])
def test_a_set_has_the_same_order_in_each_process(role):
    letters = "qwertzuiopasdfghjkl"
    assert list(Shop(role, make_dataclass("Order", [("to", set[str])]), to=list(letters)).first.to) == sorted(letters)


def test_a_message_without_a_kept_form_is_taken_with_a_warning(caplog):
    cls = make_dataclass("Order", [("cents", int), ("span", object, field(init=False, compare=False))], namespace={"__post_init__": _span})
    app = sf.App("unkept")

    @app.workflow(web=cls)
    async def order(wf: Workflow, start: cls) -> int:
        return len(start.span)

    assert TestKit(app).post(order, "a", {"cents": 3, "span": 0}).json() == 3
    assert "each replay validates a unkept/Order again" in caplog.text


def _span(self):
    self.span = range(self.cents)


def test_same_steps_accepts_other_values_and_no_other_steps():
    async def other(wf: Workflow, _: Go) -> None:
        await wf.receive(Ok)

    async def old(wf: Workflow, _: Go) -> None:
        wf.publish("out", "shop@")
        await wf.receive(Ok)

    kit = started(sending(lambda: "shop@"))
    lines, lenient = export(kit), sending(lambda: "orders@", earlier=[same_steps()])
    assert checked(lenient, lines) == [("same_steps(order)", 1, "receive Ok")]
    assert checked(sending(lambda: "orders@", earlier=[same_steps(), old]), lines)[0][0] == "old"
    kit.deploy(sending(lambda: "orders@", earlier=[same_steps(other)]))
    with pytest.raises(Misfit, match=r"sent with another value.*earlier=\[same_steps.*workflows cancel --force"):
        kit.send("t/order", "a", Ok())
    kit.deploy(lenient)
    kit.send("t/order", "a", Ok())
    assert [each.value for each in kit.published("out") + kit.published("ends")] == ["shop@", "end"]


Job, Task, Note = (make_dataclass(name, [("n", int)]) for name in ("Job", "Task", "Note"))
WiderJob, WiderNote = (make_dataclass(name, [("n", int), ("by", str)]) for name in ("Job", "Note"))


def worker(start, name="order", steps=0):
    async def code(wf: Workflow, job: start) -> None:
        for number in range(steps):
            wf.publish("filler", number)
        await wf.receive(Ok)
        wf.publish("out", f"{name} {getattr(job, 'n', 0)}")

    code.__name__ = name
    return code


def jobs(start, signals=(Ok, Note), queue=True, earlier=(), steps=0):
    app = sf.App("t")
    app.workflow(signals=signals, queue=queue, earlier=[worker(each, "old") for each in earlier])(worker(start, steps=steps))
    return app


def queued():
    kit = started(jobs(Go | Job))
    kit.send_all("t/order", "a", Job(1), Job(2), Note(1))
    return kit


@pytest.mark.parametrize("new", [Task, WiderJob])
def test_a_queued_start_runs_on_the_version_that_takes_it(new):
    kit, app = queued(), jobs(Go | new, earlier=[Job])
    assert checked(app, export(kit)) == [("old", 2, "its turn"), ("order", 1, "receive Ok")]
    kit.deploy(app)
    kit.send_all("t/order", "a", Ok(), Ok(), Ok())
    assert [each.value for each in kit.published("out")] == ["order 0", "old 1", "old 2"]


def test_a_queued_start_that_no_version_takes_waits_until_force_ends_it():
    kit = queued()
    kit.deploy(jobs(Go | Task))
    with pytest.raises(Misfit, match=r"t/Job.*earlier=.*--force"):
        kit.send("t/order", "a", Ok())
    kit.send("t/order", "a", Cancel(force=True))
    kit.send_all("t/order", "a", Task(3), Ok())
    assert [each.value for each in kit.published("out")] == ["order 3"]


@pytest.mark.parametrize(
    ("change", "runs", "cause"),
    [
        ({"start": Go | Task}, 2, "has got a t/Job"),
        ({"start": Go | WiderJob}, 2, "Job.by is not stored"),
        ({"queue": False}, 2, "keep queue=True"),
        ({"signals": [Ok]}, 1, "a signal t/Note waits"),
        ({"signals": [Ok, WiderNote]}, 1, "Note.by is not stored"),
    ],
)
def test_check_fails_for_a_start_or_a_signal_that_waits(change, runs, cause):
    lines = export(queued())
    for order in (lines, lines[::-1]):
        groups = checked(jobs(**{"start": Go | Job} | change), order)
        assert (groups[0][:2], cause in groups[0][2], sum(each[1] for each in groups)) == ((None, runs), True, 3), groups


def test_check_reads_the_signals_that_wait_for_a_start():
    kit = TestKit(jobs(Go, queue=False))
    kit.send_all("t/order", "a", Note(1), Cancel())
    assert checked(jobs(Go), export(kit)) == []
    assert checked(jobs(Go, [Ok, WiderNote]), export(kit))[0][0] is None
    assert checked(sf.App("t"), export(kit))[0][0] is None


def test_check_needs_all_pages_and_takes_them_in_any_order():
    app = jobs(Go, steps=100)
    kit = started(app)
    kit.send("t/order", "a", Note(1))
    lines = export(kit)
    for seed in range(6):
        random.Random(seed).shuffle(lines)
        assert checked(app, lines) == [("order", 1, "receive Ok")]
    for state in (b'"journal"', b'"journal_1"'):
        assert checked(app, [each for each in lines if state not in each])[0][0] is None


@pytest.mark.parametrize("kind", KINDS)
def test_a_new_field_beside_an_edited_prompt_stops_no_run_but_another_amount_does(kind):
    def app_with(prompt, **defaults):
        app, order = sf.App("t"), order_class(kind, **defaults)

        @app.step
        def ask(about: order, prompt: str) -> None:
            pass

        @app.workflow("w", signals=[Ok])
        async def code(wf: Workflow, _: Go) -> None:
            await wf.run(ask, order(), prompt * 300)
            await wf.receive(Ok)
            wf.publish("out", "done")

        return app

    kit = TestKit(app_with("a", cents=5))
    kit.send("t/w", "x", Go())
    kit.deploy(app_with("b", cents=6, tip=5))
    with pytest.raises(Misfit, match="gets other arguments"):
        kit.send("t/w", "x", Ok())
    kit.deploy(app_with("b", cents=5, tip=0))
    kit.send("t/w", "x", Ok())
    assert len(kit.published("out")) == 1

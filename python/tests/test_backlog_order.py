"""A program whose results depend on time must state backlog_order."""

import asyncio
import functools
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Annotated

import pytest
from test_command import FUNCTIONS, Command, folder, run, save  # noqa: F401

import statefun_kafka as sf
from statefun_kafka._app.declarations import listing
from statefun_kafka._app.module import Addresses, write
from statefun_kafka._app.uses_of_time import missing_order
from statefun_kafka.testing import TestKit
from statefun_kafka.testing.local import LocalWorker
from statefun_kafka.workflow import Workflow

HOUR = timedelta(hours=1)
WITH_TIMER = FUNCTIONS + '    ctx.send(cart, ctx.id, "again", at=ctx.now())\n'


@dataclass
class Written:
    count: Annotated[int, sf.State(expire_after_write=HOUR)] = 0


@dataclass
class Called:
    count: Annotated[int, sf.State(expire_after_call=HOUR)] = 0


@dataclass
class Seen:
    ids: Annotated[sf.Map[str, bool], sf.State(expire_after_write=HOUR)] = field(default_factory=sf.Map)


@dataclass
class Count:
    count: int = 0

    def add(self, message: str) -> None:
        self.count += 1


def remind(c):
    c.send(c.function, c.id, "again", after=HOUR)


async def after_write(ctx: sf.Context[Written], message: str): ...


async def after_call(ctx: sf.Context[Called], message: str): ...


async def in_a_map(ctx: sf.Context[Seen], message: str): ...


async def in_a_helper(ctx: sf.Context, message: str):
    remind(ctx)


async def at_a_date(ctx: sf.Context, message: str):
    ctx.send("other/function", "x", message, at=ctx.now())


async def to_a_computed_address(ctx: sf.Context, message: str):
    ctx.send(message.lower(), message.upper(), message, after=HOUR)


async def under_another_name(ctx: sf.Context, message: str):
    later = ctx.send
    later(ctx.function, ctx.id, message, after=HOUR)


async def with_unpacked_keywords(ctx: sf.Context, message: str):
    options = {"after": HOUR}
    ctx.send(ctx.function, ctx.id, message, **options)


def tell(c, *arguments, **options):
    c.send(*arguments, **options)


async def with_keywords_passed_on(ctx: sf.Context, message: str):
    tell(ctx, ctx.function, ctx.id, message, after=HOUR)


async def in_a_partial(ctx: sf.Context, message: str):
    functools.partial(ctx.send, after=HOUR)(ctx.function, ctx.id, message)


async def by_a_computed_name(ctx: sf.Context, message: str):
    getattr(ctx, message)(ctx.function, ctx.id, message, at=ctx.now())


library = {"__name__": "json"}  # The search does not enter the code of libraries.
exec("def remind(ctx, after): ctx.send(ctx.function, ctx.id, 'again', after=after)", library)


async def in_a_library(ctx: sf.Context, message: str):
    library["remind"](ctx, HOUR)


async def without_time(ctx: sf.Context[Count], message: str):
    ctx.send("other/function", ctx.id, message)
    message.mailer.send("hello", after=HOUR)
    raise sf.Busy(after=HOUR)


def app_of(function, **options):
    app = sf.App("t", **options)
    app.function("f", topic="in")(function)
    return app


TIMERS = (in_a_helper, at_a_date, to_a_computed_address, under_another_name, with_unpacked_keywords, with_keywords_passed_on)


@pytest.mark.parametrize(
    ("use", "function"), [("a TTL", each) for each in (after_write, after_call, in_a_map)] + [("a timer", each) for each in TIMERS]
)
def test_the_refusal_names_the_use_and_either_order_ends_it(use, function):
    assert missing_order(app_of(function)).startswith(f"t/f has {use},")
    assert [missing_order(app_of(function, backlog_order=order)) for order in ("arrival", "time")] == [None, None]


def test_the_refusal_says_how_to_choose():
    lines = [" ".join(line.split()) for line in missing_order(app_of(after_write)).splitlines()]
    assert lines[2:6] == [
        "You need Choose",
        'A backlog gives the live results backlog_order="time"',
        'A failing key stops no other key\'s records backlog_order="arrival"',
        'A deadline awaits a record that your own output causes backlog_order="arrival"',
    ]
    assert lines[7].startswith('"arrival" is what 0.9.0 did without the setting.')


@pytest.mark.parametrize("function", [in_a_partial, by_a_computed_name, in_a_library])
def test_a_timer_that_the_search_misses_is_refused_when_it_is_set(function):
    with pytest.raises(sf.Busy) as caught:
        TestKit(app_of(function)).produce("in", "send", key="a")
    assert str(caught.value) == missing_order(app_of(in_a_helper))


def test_a_window_or_a_workflow_behind_another_function_needs_an_order():
    with_window, with_workflow = app_of(without_time), app_of(without_time)

    @with_window.window(size=HOUR)
    def hourly(ctx: sf.Context, window: sf.Window[Count]): ...

    @with_workflow.workflow
    async def wait(wf: Workflow, start: str) -> None: ...

    assert missing_order(with_window).startswith("t/hourly has a window,")
    assert missing_order(with_workflow).startswith("t/wait has the timers of a workflow,")


def test_no_order_is_needed_where_it_changes_no_timer():
    app, without_topics = app_of(without_time), sf.App("t")

    @without_topics.function(web=Count)
    async def for_web_clients(ctx: sf.Context, message: Count | str):
        remind(ctx)

    @app.function(cron="0 * * * *")
    async def hourly(ctx: sf.Context, tick: sf.Tick): ...

    assert missing_order(app) is None
    assert TestKit(without_topics).post(for_web_clients, "a", Count()).status == 202


def test_a_stated_arrival_adds_one_line_to_the_module_and_changes_nothing_else():
    unstated, stated = app_of(without_time), app_of(without_time, backlog_order="arrival")
    before, line, after = write(stated, Addresses()).partition("  backlogOrder: arrival\n")
    assert line
    assert before + after == write(unstated, Addresses())
    assert listing(stated) == listing(unstated)
    assert unstated.backlog_order == "arrival"


@pytest.mark.parametrize("use", [TestKit, lambda app: TestKit(app_of(without_time)).deploy(app), lambda app: LocalWorker(app).__enter__()])
def test_a_test_refuses_the_program(use):
    with pytest.raises(ValueError, match="t/f has a TTL,"):
        use(app_of(after_write))


def test_an_asgi_application_answers_like_a_server_that_is_down(caplog):
    parts = []

    async def send(part):
        parts.append(part)

    application = sf.asgi(app_of(after_write), open=True)
    for method in ("GET", "POST"):
        asyncio.run(application({"type": "http", "method": method, "query_string": b"health", "headers": []}, None, send))
    assert [part["status"] for part in parts if "status" in part] == [503, 503]
    assert caplog.text.count("t/f has a TTL,") == 1


@pytest.mark.parametrize("command", [["module"], ["dev"], ["serve", "--port", "0"]], ids=lambda each: each[0])
def test_a_command_refuses_the_program(command, folder):  # noqa: F811
    (folder / "cart.py").write_text(WITH_TIMER)
    code, out, errors = run(*command, "cart.py")
    assert (code, out) == (1, "")
    assert errors.startswith("statefun-kafka: shop/cart has a timer,")
    assert "Traceback" not in errors


def test_dev_keeps_its_functions_until_a_new_timer_has_its_order(folder):  # noqa: F811
    dev = Command("dev", "cart.py")
    try:
        dev.wait_for("runtime dev")
        save(folder / "cart.py", WITH_TIMER)
        dev.wait_for("shop/cart has a timer,")
        assert "the new functions are in use" not in dev.output
        save(folder / "cart.py", WITH_TIMER.replace('"shop"', '"shop", backlog_order="time"'))
        dev.wait_for("the new functions are in use")
    finally:
        assert dev.stop() == 0

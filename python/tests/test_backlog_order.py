"""A program whose results depend on time is asked to state backlog_order."""

from dataclasses import dataclass, field
from datetime import timedelta
from typing import Annotated

import pytest
from test_command import FUNCTIONS, Command, folder, run, save  # noqa: F401

import statefun_kafka as sf
from statefun_kafka._app.backlog_order import note_on_backlog_order
from statefun_kafka._app.declarations import listing
from statefun_kafka._app.module import Addresses, write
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


async def without_time(ctx: sf.Context[Count], message: str):
    ctx.send("other/function", ctx.id, message)
    message.mailer.send("hello", after=HOUR)
    raise sf.Busy(after=HOUR)


def app_of(function, **options):
    app = sf.App("t", **options)
    app.function("f", topic="in")(function)
    return app


@pytest.mark.parametrize(
    ("use", "function"),
    [("a TTL", each) for each in (after_write, after_call, in_a_map)]
    + [("a timer", each) for each in (in_a_helper, at_a_date, to_a_computed_address)],
)
def test_the_note_names_both_values_and_either_ends_it(use, function):
    note = note_on_backlog_order(app_of(function))
    assert note.startswith(f"t/f has {use},")
    assert 'backlog_order="time" for rules over a stream' in note
    assert 'backlog_order="arrival", the default, for conversations' in note
    assert "needs all workers stopped" in note
    assert [note_on_backlog_order(app_of(function, backlog_order=order)) for order in ("arrival", "time")] == [None, None]


def test_a_window_behind_another_function_gets_the_note():
    app = app_of(without_time)

    @app.window(size=HOUR)
    def hourly(ctx: sf.Context, window: sf.Window[Count]): ...

    assert note_on_backlog_order(app).startswith("t/hourly has a window,")


def test_there_is_no_note_where_the_order_changes_no_timer():
    app, without_topics = app_of(without_time), sf.App("t")

    @without_topics.function(web=Count)
    async def for_web_clients(ctx: sf.Context, message: Count | str):
        remind(ctx)

    @app.workflow(topic="runs")
    async def wait(wf: Workflow, start: str) -> None:
        await wf.sleep(HOUR)

    @app.function(cron="0 * * * *")
    async def hourly(ctx: sf.Context, tick: sf.Tick): ...

    assert note_on_backlog_order(app) is None
    assert note_on_backlog_order(without_topics) is None


def test_a_stated_arrival_adds_one_line_to_the_module_and_changes_nothing_else():
    unstated, stated = app_of(after_write), app_of(after_write, backlog_order="arrival")
    before, line, after = write(stated, Addresses()).partition("  backlogOrder: arrival\n")
    assert line
    assert before + after == write(unstated, Addresses())
    assert listing(stated) == listing(unstated)
    assert unstated.backlog_order == "arrival"


def test_module_prints_the_note_as_one_comment_on_standard_error(folder):  # noqa: F811
    (folder / "cart.py").write_text(WITH_TIMER)
    code, out, errors = run("module", "cart.py")
    (line,) = errors.splitlines()
    assert (code, "backlog" in out) == (0, False)
    assert line.startswith("# note: shop/cart has a timer,")


def test_dev_prints_the_note_once_when_a_save_adds_a_timer(folder):  # noqa: F811
    dev = Command("dev", "cart.py")
    dev.wait_for("runtime dev")
    assert "backlog_order" not in dev.output
    for saves in (1, 2):
        save(folder / "cart.py", WITH_TIMER + "\n" * saves)
        dev.wait_for(rf"(?s)(the new functions are in use.*){{{saves}}}")
    assert dev.stop() == 0
    assert dev.output.count("shop/cart has a timer,") == 1

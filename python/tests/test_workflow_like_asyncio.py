"""Random programs have the same effects, at the same times, as workflows and in plain asyncio. These are the differences:

1. A first Cancel and an outer time-out do not interrupt except and finally.
2. gather raises only when all of its branches have ended, and keeps a cancellation that they turn into a failure for the next step.
3. A second Cancel cannot be swallowed: behind it, each step outside except and finally raises Cancelled.
4. Code that has caught a cancellation needs no Task.uncancel for its time-out to raise TimeoutError.

So asyncio.gather has return_exceptions=True here. A program that meets any other difference is compared up to that moment.
"""

import asyncio
import hashlib
import math
import random
import selectors
from contextlib import asynccontextmanager
from datetime import timedelta
from itertools import count

import pytest
from test_workflow import Go, build, out
from test_workflow_flow import format_1  # noqa: F401

from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel, Cancelled, Failed, Timeout, Workflow

SECOND = timedelta(seconds=1)


class SoldOut(Failed):
    pass


class Program:
    """Its times are so varied that no two timers end together. With released, it does only what format 1 allowed."""

    def __init__(self, seed, released=False):
        self.chance, self.numbers, self.released = random.Random(seed), count(), released
        self.cancels = sorted(self.time() * 2 for _ in range(self.pick([0, 1, 1, 1 if released else 2])))
        body = [line for _ in range(2) for line in self.block(3, "main", None)]
        self.text = "\n".join(["async def main(do):", " try:", *(" " + line for line in body), " except KeyError: raise Failed('key')"])
        names = {"asyncio": asyncio, "Failed": Failed, "SoldOut": SoldOut, "Cancelled": Cancelled}
        exec(self.text, names)
        self.main = names["main"]

    def pick(self, choices):
        return choices[int(self.chance.random() * len(choices))]  # only random() is promised to stay the same

    def time(self):
        return self.pick(range(1, 1_000_000))

    def block(self, depth, branch, own):
        """Within except or finally, own has the time-outs that were set there."""
        lines = [line for _ in range(self.pick([1, 1, 2])) for line in self.statement(depth, branch, own)]
        return [" " + line for line in (f"do.effect('{branch} {next(self.numbers)}', {own})", *lines)]

    def statement(self, depth, branch, own):
        number = next(self.numbers)
        match self.pick(["sleep"] * 6 + ["leave"] + ["except", "except", "finally", "timeout", "gather"] * 2 * depth):
            case "sleep":
                return [f"await do.sleep({self.time()}, {own})", f"do.effect('{branch} {number}', {own})"]
            case "leave":
                ways = ["raise Failed", "raise SoldOut", *["raise KeyError"] * (not self.released), *["return"] * (own is None)]
                return [f"await do.sleep({self.time()}, {own})", self.pick(ways)]
            case "except":
                caught = ["Failed", "SoldOut", "LookupError", "TimeoutError", "asyncio.CancelledError", "(Failed, asyncio.CancelledError)"]
                clause = f"except {self.pick([*caught, 'Exception', 'Cancelled' if self.released else 'BaseException'])}:"
                return [
                    "try:",
                    *self.block(depth - 1, branch, own),
                    clause,
                    *self.block(depth // 2, branch, []),
                    *self.pick([[], [" raise"]]),
                ]
            case "finally":
                return ["try:", *self.block(depth - 1, branch, own), "finally:", *self.block(depth // 2, branch, [])]
            case "timeout":
                return [
                    f"async with do.timeout({self.time() * 2}, {number}):",
                    *self.block(depth - 1, branch, None if own is None else [*own, number]),
                ]
        names = [f"branch_{number}_{each}" for each in range(self.pick([1, 2, 3]))]
        lines = [line for name in names for line in (f"async def {name}():", *self.block(depth - 1, name, own))]
        return [*lines, f"await do.gather([{', '.join(names)}], {'' if self.released else self.pick(['', '', 'limit=1', 'limit=2'])})"]


class InWorkflow:
    def __init__(self, wf):
        self.wf, self.began = wf, wf.now()

    def effect(self, text, own):
        self.wf.publish("out", f"{(self.wf.now() - self.began) // SECOND} {text}")

    def sleep(self, time, own):
        return self.wf.sleep(time * SECOND)

    @asynccontextmanager
    async def timeout(self, time, number):
        with self.wf.timeout(time * SECOND):
            yield

    def gather(self, branches, **limit):
        return self.wf.gather(*(each() for each in branches), **limit)


def as_workflow(program):
    async def code(wf: Workflow, go: Go) -> None:
        await program.main(InWorkflow(wf))

    app = build(code, keep=10**9 * SECOND)
    kit, now = TestKit(app, repeat=True), 0
    app.names_mistakes = False  # which takes most of the time
    kit.send("t/w", "x", Go())
    for at in program.cancels:
        kit.advance((at - now) * SECOND)
        kit.send("t/w", "x", Cancel())
        now = at
    kit.advance(10**8 * SECOND)
    return out(kit), kit.state("t/w", "x").ended.state


class Clock(selectors.SelectSelector):
    now = 0

    def select(self, timeout):
        self.now += round(timeout)
        return []


class InAsyncio:
    def __init__(self, program):
        self.program, self.clock, self.effects, self.deadlines = program, Clock(), [], {}
        self.differs = math.inf  # from when on

    def run(self):
        loop = asyncio.SelectorEventLoop(self.clock)
        loop.time, loop._clock_resolution = lambda: self.clock.now, 0.5
        task = loop.create_task(self.program.main(self))
        for at in self.program.cancels:
            loop.call_at(at, task.cancel)
        loop.run_until_complete(asyncio.wait([task]))
        loop.close()
        return self.effects, "cancelled" if task.cancelled() else "failed" if task.exception() else "done"

    def differ_if(self, differs):
        if differs:
            self.differs = min(self.differs, self.clock.now)

    def effect(self, text, own):
        self.step(own)
        self.effects.append(f"{self.clock.now} {text}")

    def step(self, own):
        self.differ_if(own is None and any(at <= self.clock.now for at in self.program.cancels[1:]))  # 3

    async def sleep(self, time, own):
        self.step(own)
        try:
            await asyncio.sleep(time)
        except asyncio.CancelledError:
            self.differ_if(own is not None and self.clock.now not in [*map(self.deadlines.get, own), *self.program.cancels[1:]])  # 1
            raise

    @asynccontextmanager
    async def timeout(self, time, number):
        self.deadlines[number] = self.clock.now + time
        try:
            async with asyncio.timeout(time) as timeout:
                yield
        except asyncio.CancelledError:
            self.differ_if(timeout.expired())  # 4
            raise
        except TimeoutError:
            raise Timeout from None

    async def gather(self, branches, limit=3):
        places, errors = asyncio.Semaphore(limit), []

        async def branch(code):
            try:
                async with places:
                    await code()
            except BaseException as error:
                errors.append(error)
                raise

        try:
            await asyncio.gather(*map(branch, branches), return_exceptions=True)  # 2
        except asyncio.CancelledError:
            if not errors or not all(isinstance(each, Exception) for each in errors):
                raise
            self.differ_if(True)  # 2
        if errors:
            raise errors[0]


def before(moment, effects):
    """Branches that go on at the same time may do so in any order."""
    rows = [(int(time), branch, number) for time, branch, number in map(str.split, effects) if int(time) < moment]
    return sorted(rows, key=lambda row: row[:2])


@pytest.mark.parametrize("first", [0, 100])
def test_random_programs_do_what_they_do_in_asyncio(first):
    ends = []
    for seed in range(first, first + 100):
        program = Program(seed)
        plain = InAsyncio(program)
        (expected, expected_end), (effects, end) = plain.run(), as_workflow(program)
        which = f"seed {seed}, cancelled at {program.cancels}:\n{program.text}"
        assert before(plain.differs, effects) == before(plain.differs, expected), which
        if plain.differs == math.inf:
            assert end == expected_end, which
            ends.append(end)
    assert len(ends) >= 50
    assert set(ends) == {"done", "failed", "cancelled"}


def digest_of_released_programs(seeds):
    return hashlib.sha256(repr([as_workflow(Program(seed, released=True)) for seed in seeds]).encode()).hexdigest()[:16]


@pytest.mark.usefixtures("format_1")
def test_random_programs_of_format_1_do_what_they_did():
    """The digest is what the SDK of commit 26ccb5fd gives. If Program changes, take the new digest from that SDK too."""
    assert digest_of_released_programs(range(100)) == "45fd55e26af2fa27"

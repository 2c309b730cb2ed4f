"""On which event loop the kits run functions and steps."""

import asyncio
import inspect
import threading
from contextvars import ContextVar
from datetime import timedelta

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import AsyncTestKit, TestKit
from statefun_kafka.workflow import Workflow

DAY = timedelta(days=1)

app = sf.App("t")
action = ContextVar("action")  # what the function and the step do. They see the context of the test.


@app.function
async def plain(ctx: sf.Context, message: str) -> None:
    await action.get()()
    ctx.publish("out", message)


@app.step
async def step() -> None:
    await action.get()()


@app.workflow
async def flow(wf: Workflow, message: str) -> None:
    await wf.run(step)
    await wf.sleep(DAY)
    wf.send(plain, wf.id, message)


def note_places():
    places = []

    async def note():
        places.append((asyncio.get_running_loop(), threading.current_thread()))

    action.set(note)
    return places


def out(kit):
    return [each.value for each in kit.published("out")]


def test_the_functions_and_steps_of_all_kits_share_a_loop_in_the_thread_of_the_test():
    places = note_places()
    for kit in (TestKit(app), TestKit(app)):
        kit.send(flow, "a", "tea")
        kit.advance(DAY)
    assert places == 4 * [(places[0][0], threading.current_thread())]


def test_an_async_kit_uses_the_loop_of_the_test():
    async def test():
        places, kit = note_places(), AsyncTestKit(app)
        began = kit.now
        async with kit.hold(step):
            await asyncio.gather(kit.send(flow, "a", "tea"), kit.send(flow, "b", "milk"))
            assert places == []
        async with kit.outage():
            await kit.advance(DAY)
            assert out(kit) == []
        assert (out(kit), kit.now) == (["tea", "milk"], began + DAY)
        assert places == 4 * [(asyncio.get_running_loop(), threading.current_thread())]

    asyncio.run(test())


def test_the_step_thread_serves_plain_and_async_tests_and_no_functions():
    async def test():
        TestKit(app, step_thread=True).send(flow, "a", "tea")
        await AsyncTestKit(app, step_thread=True).send(flow, "a", "tea")

    places, kit = note_places(), TestKit(app, step_thread=True)
    kit.send(flow, "a", "tea")
    asyncio.run(test())
    kit.advance(DAY)
    *steps, function = places
    assert steps == 3 * [steps[0]]
    assert steps[0][1] is not function[1] is threading.current_thread()


def test_a_background_task_goes_on_in_the_step_thread():
    allowed, ended, tasks = threading.Event(), threading.Event(), []

    async def flush():
        await asyncio.to_thread(allowed.wait, 60)
        ended.set()

    async def leave_task():
        tasks.append(asyncio.create_task(flush()))

    action.set(leave_task)
    TestKit(app, step_thread=True).send(flow, "a", "tea")
    allowed.set()
    assert ended.wait(60)


def test_an_async_kit_has_all_that_a_kit_has():
    ours, theirs = ({name for name in dir(kit(app)) if not name.startswith("_")} for kit in (AsyncTestKit, TestKit))
    assert ours == theirs
    assert inspect.signature(AsyncTestKit) == inspect.signature(TestKit)


@pytest.mark.parametrize("target", [plain, flow])
def test_cancelling_a_method_ends_its_call_and_the_kit_goes_on(target):
    async def test():
        kit, began, never = AsyncTestKit(app), asyncio.Event(), asyncio.Future()

        async def hang():
            began.set()
            await never

        action.set(hang)
        sending = asyncio.create_task(kit.send(target, "a", "tea"))
        await began.wait()
        sending.cancel()
        await asyncio.wait([sending])
        assert (sending.cancelled(), never.cancelled()) == (True, True)
        note_places()
        await kit.send(plain, "a", "milk")
        assert out(kit) == ["milk"]

    asyncio.run(test())


def test_a_function_that_awaits_its_own_kit_fails_and_does_not_hang():
    kit = AsyncTestKit(app)
    action.set(lambda: kit.advance(DAY))
    with pytest.raises(RuntimeError, match="cannot await the kit that runs it"):
        asyncio.run(kit.send(plain, "a", "tea"))


@pytest.mark.parametrize("target", [plain, flow])
def test_a_kit_that_would_need_the_loop_of_the_test_says_so(target):
    async def test():
        action.set(asyncio.get_running_loop().create_future)
        with pytest.raises(RuntimeError, match="use an AsyncTestKit"):
            TestKit(app).send(target, "a", "tea")

    asyncio.run(test())

"""Runs that a release has begun end with the same effects and keys after their program has changed to numbered versions."""

from datetime import timedelta
from itertools import cycle
from typing import Any

import pytest
import released
import released.workflow
import statefun_kafka as today
from statefun_kafka.testing import TestKit

DAY = timedelta(days=1)


def plans(sf: Any, fee: int, earlier: Any = (), **options: Any) -> Any:
    """The journal does not show the fee before the first payment."""
    app = sf.App("t")
    bank = app.service("bank", url="http://bank.invalid")

    def code_for(fee: int, name: str) -> Any:
        async def code(wf: Any, start: str) -> None:
            await wf.sleep(DAY)
            for cents in (fee, -fee):
                await wf.request(bank, sf.Request(path="/pay", json=cents))

        code.__name__ = name
        return code

    if isinstance(earlier, dict):
        earlier = {number: code_for(each, f"plan_{each}") for number, each in earlier.items()}
    else:
        earlier = [code_for(each, f"plan_{each}") for each in earlier]
    app.workflow("w", earlier=earlier, **options)(code_for(fee, "plan"))
    return app


KIT_APP = plans(today, 0)  # It only tells a kit the types of the messages and states. The calls go to other servers.


def payments(*servers: Any) -> list[Any]:
    """Each of the four calls of a run goes to the next server."""
    kit, turns, made = TestKit(KIT_APP), cycle(servers), []
    kit._run = next(turns).call
    kit.send("t/w", "x", "go")
    kit._run = next(turns).call
    kit.advance(DAY)
    for _ in range(2):
        (request,) = kit.requests("t/bank")
        made.append((request.request.json, request.request.key))
        kit._run = next(turns).call
        kit.answer(request, today.Answer(status=200))
    assert kit.state("t/w", "x").ended.state == "done"
    return made


@pytest.mark.parametrize("turns", ["onnn", "oonn", "ooon", "onon"])
def test_a_run_ends_on_the_code_that_began_it(turns: str) -> None:
    servers = {"o": plans(released, 1000), "n": plans(today, 2000, {1: 1000}, version=2)}
    assert payments(*map(servers.get, turns)) == payments(servers["o"])


@pytest.mark.parametrize("has_woken", [False, True])
def test_a_list_becomes_numbers(has_woken: bool) -> None:
    first, second = plans(released, 1000), plans(released, 2000, [1000], version=2)
    third = plans(today, 3000, {2: 2000, 1: 1000}, version=3)
    assert payments(first, first, second if has_woken else third, third) == payments(first)
    assert payments(second, third, third, third) == payments(second)

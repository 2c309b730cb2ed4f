"""A server of the release knows no restart. It must neither go on with a restarted run, nor give it the old result of a child."""

from typing import Any

import pytest
import released
import released.workflow
import statefun_kafka as today
import statefun_kafka.workflow
from statefun_kafka.testing import TestKit


def shop(sf: Any) -> Any:
    app = sf.App("t")
    bank = app.service("bank", url="http://bank.invalid")

    @app.workflow
    async def payment(wf: Any, cents: int) -> None:
        await wf.request(bank, sf.Request(path="/charge"))

    @app.workflow
    async def order(wf: Any, cents: int) -> None:
        await wf.call(payment, "p", cents, None)
        if (await wf.request(bank, sf.Request(path="/ship"))).status != 200:
            wf.request(bank, sf.Request(path="/refund"))
            raise sf.workflow.Failed("not shipped")

    return app


@pytest.mark.parametrize("is_old", ["payment", "order"])
def test_a_restart_waits_at_a_server_of_the_release(is_old: str) -> None:
    kit, old, refusals, made = TestKit(new := shop(today)), shop(released), [], []

    def answer(status: int) -> None:
        (request,) = (each for each in kit.requests("t/bank") if each.request.path != "/refund")
        made.append((request.request.path, request.request.key))
        kit.answer(request, today.Answer(status=status))

    def old_server_first(body: bytes) -> Any:
        if is_old.encode() in body[:20]:
            with pytest.raises(released.workflow.Misfit, match=r"waits for newer code|has the format 5") as refusal:
                old.call(body)
            refusals.append(refusal)
        return new.call(body)

    kit.send("t/order", "o", 500)
    answer(200)
    answer(409)
    kit._run = old_server_first if is_old == "payment" else new.call
    kit.restart("t/order", "o", force=True)
    kit._run = old_server_first
    answer(200)
    answer(200)
    assert (len(refusals), kit.state("t/order", "o").ended.state) == (2, "done")
    assert [path for path, _ in made] == ["/charge", "/ship"] * 2
    assert len({key for _, key in made}) == 4

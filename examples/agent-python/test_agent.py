"""The steps run as they are, so the real client of OpenAI talks to the mock."""

import threading
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
from agent import Decision, Ticket, agent, app, ask_model, client
from services import Services, tool_call
from statefun_kafka.testing import Record, TestKit
from statefun_kafka.workflow import Cancel, Status

MODEL = "/v1/chat/completions"
TICKET = Ticket(text="The teapot of order 7 is broken")
APPROVAL = Decision(call="call-2", approved=True)
PAID = [Record("t-1", "Your refund is paid.")]


@pytest.fixture
def services(monkeypatch: pytest.MonkeyPatch) -> Iterator[Services]:
    with Services(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.server_port}"
        monkeypatch.setattr("agent.SHOP", url)
        monkeypatch.setattr(client, "base_url", url + "/v1")
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


@pytest.fixture
def kit(services: Services) -> TestKit:
    return TestKit(app)


def state(kit: TestKit) -> Any:
    return kit.post(agent, "t-1", Status()).json()["state"]


def test_a_refund_waits_for_its_approval(kit: TestKit, services: Services) -> None:
    kit.send(agent, "t-1", TICKET)
    kit.advance(timedelta(days=1))
    assert [record.json() for record in kit.published("to-approve")] == [{"call": "call-2", "order": 7, "cents": 2500}]
    assert not services.refunds

    kit.send(agent, "t-1", APPROVAL)
    assert kit.published("answers") == PAID
    assert services.paths == [MODEL, "/orders", MODEL, "/refunds", MODEL]


def test_the_model_hears_of_a_refusal(kit: TestKit, services: Services) -> None:
    kit.send(agent, "t-1", TICKET)
    kit.send(agent, "t-1", Decision(call="call-2", approved=False))
    assert kit.published("answers") == [Record("t-1", "Your refund is not approved.")]
    assert not services.refunds


def test_the_approval_of_another_call_does_not_count(kit: TestKit, services: Services) -> None:
    kit.send(agent, "t-1", TICKET)
    kit.send(agent, "t-1", Decision(call="call-1", approved=True))
    kit.advance(timedelta(days=2))
    assert state(kit) == "failed"
    assert not services.refunds


def test_a_cancelled_run_refunds_nothing(kit: TestKit, services: Services) -> None:
    kit.send(agent, "t-1", TICKET)
    kit.post(agent, "t-1", Cancel())
    assert kit.post(agent, "t-1", APPROVAL).status == 409
    assert state(kit) == "cancelled"
    assert not services.refunds


def test_a_refund_whose_answer_is_lost_is_paid_once(kit: TestKit, services: Services) -> None:
    services.failures["/refunds"] = [502]
    kit.send(agent, "t-1", TICKET)
    kit.send(agent, "t-1", APPROVAL)
    kit.advance(timedelta(hours=1))
    assert kit.published("answers") == PAID
    assert (services.paths.count("/refunds"), len(services.refunds)) == (2, 1)


@pytest.mark.parametrize(("status", "attempts"), [(500, 5), (400, 1)])
def test_a_failing_model_is_not_asked_without_end(kit: TestKit, services: Services, status: int, attempts: int) -> None:
    services.failures[MODEL] = [status] * 100
    kit.send(agent, "t-1", TICKET)
    kit.advance(timedelta(hours=1))
    assert state(kit) == "failed"
    assert services.paths == [MODEL] * attempts


def test_a_retry_asks_the_model_only_for_the_turn_that_failed(kit: TestKit, services: Services) -> None:
    kit.send(agent, "t-1", TICKET)
    services.failures[MODEL] = [400]
    kit.send(agent, "t-1", APPROVAL)
    kit.retry(agent, "t-1")
    assert kit.published("answers") == PAID
    assert services.paths == [MODEL, "/orders", MODEL, "/refunds", MODEL, MODEL]


def test_a_waiting_run_goes_on_with_an_edited_prompt(kit: TestKit, monkeypatch: pytest.MonkeyPatch) -> None:
    kit.send(agent, "t-1", TICKET)
    monkeypatch.setattr("agent.PROMPT", "Be brief.")
    kit.deploy(app)
    kit.mock(ask_model, lambda messages: {"content": messages[0]["content"]})
    kit.send(agent, "t-1", APPROVAL)
    assert kit.published("answers") == [Record("t-1", "Be brief.")]


@pytest.mark.parametrize("said", [tool_call(1, "Refund", order="seven"), tool_call(1, "Delete", order=7, cents=1)])
def test_a_confused_model_reaches_no_tool_and_is_stopped(kit: TestKit, services: Services, said: dict[str, Any]) -> None:
    kit.mock(ask_model, lambda messages: said)
    kit.send(agent, "t-1", TICKET)
    assert state(kit) == "failed"
    assert (services.paths, kit.published("to-approve")) == ([], [])

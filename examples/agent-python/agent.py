import json
from datetime import timedelta
from typing import Any
from urllib.request import Request, urlopen

import openai
import statefun_kafka as sf
from pydantic import BaseModel, ValidationError
from statefun_kafka.workflow import Cancel, Failed, Result, Status, Workflow

SHOP = "http://127.0.0.1:8001"
PROMPT = "You are a support agent. Look an order up before you refund it."

app = sf.App("support", backlog_order="arrival")  # a person answers what the run has shown, which takes real time
client = openai.OpenAI(base_url="http://127.0.0.1:8001/v1", api_key="mock", max_retries=0, timeout=90)


class Ticket(BaseModel):
    text: str


class Decision(BaseModel):
    call: str
    approved: bool


class LookUp(BaseModel):
    order: int


class Refund(BaseModel):
    order: int
    cents: int


@app.step(attempts=5, timeout=timedelta(minutes=2))
def ask_model(messages: list[Any]) -> dict[str, Any]:
    tools = [openai.pydantic_function_tool(LookUp), openai.pydantic_function_tool(Refund)]
    try:
        answer = client.chat.completions.create(model="mock", messages=messages, tools=tools)
    except openai.BadRequestError as error:
        raise Failed(error.message) from error  # another attempt would not help
    return answer.choices[0].message.to_dict()


@app.step(attempts=3)
def ask_shop(path: str, body: dict[str, int]) -> str:
    request = Request(SHOP + path, json.dumps(body).encode(), {"Idempotency-Key": sf.step_key()})
    with urlopen(request, timeout=10) as response:
        return str(response.read(), "utf-8")


@app.workflow(topic="tickets", signals=[Decision], web=[Decision, Status, Result, Cancel])
async def agent(wf: Workflow, ticket: Ticket) -> str:
    messages = [{"role": "system", "content": PROMPT}, {"role": "user", "content": ticket.text}]
    for _ in range(20):
        said = await wf.run(ask_model, messages)
        if not said.get("tool_calls"):
            wf.publish("answers", answer := said.get("content") or "")
            return answer
        messages.append(said)
        for call in said["tool_calls"]:
            result = await use_tool(wf, call["id"], call["function"]["name"], call["function"]["arguments"])
            messages.append({"role": "tool", "tool_call_id": call["id"], "content": result})
    raise Failed("the model has no answer after 20 turns")


async def use_tool(wf: Workflow, call: str, name: str, arguments: str) -> str:
    if name not in ("LookUp", "Refund"):
        return "there is no such tool"
    try:
        body = (LookUp if name == "LookUp" else Refund).model_validate_json(arguments).model_dump()
    except ValidationError as error:
        return str(error)  # the model can correct itself
    if name == "LookUp":
        return await wf.run(ask_shop.named("look_up"), "/orders", body)

    wf.publish("to-approve", {"call": call, **body})
    with wf.timeout(timedelta(days=2)):
        while (decision := await wf.receive(Decision)).call != call:
            pass  # a second click on an earlier approval must not approve this refund
    return await wf.run(ask_shop.named("refund"), "/refunds", body) if decision.approved else "not approved"

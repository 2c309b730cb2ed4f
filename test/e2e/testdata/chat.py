"""The workflow of steps_test.go. It asks a model until that says goodbye, and each question has the answer before it."""

import json
import os
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection

import statefun_kafka as sf
from statefun_kafka.workflow import Workflow

PREFIX = os.environ["TOPIC_PREFIX"]

app = sf.App("chats", backlog_order="arrival")


@dataclass
class Begin:
    pass


@app.step()
def ask(chat: str, turn: int, after: str) -> str:
    question = {"chat": chat, "turn": turn, "after": after, "key": sf.step_key(), "server": os.getpid()}
    with closing(HTTPConnection(os.environ["MODEL"])) as model:
        model.request("POST", "/", json.dumps(question).encode())
        return model.getresponse().read().decode()


@app.workflow(topic=PREFIX + "chats")
async def chat(wf: Workflow, _begin: Begin) -> None:
    said = ["hello"]
    while said[-1] != "goodbye":
        said.append(await wf.run(ask, wf.id, len(said), said[-1]))
    wf.publish(PREFIX + "transcripts", " ".join(said))

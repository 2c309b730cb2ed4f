"""The place of an exception in what the worker is told."""

import importlib

import pytest

from statefun_kafka._serve.calls import begin
from statefun_kafka._wire.protobuf import address, function_head
from statefun_kafka.testing._answer import write_call

PROGRAM = """import json
import statefun_kafka as sf
from NAME_library import check, traced

app = sf.App("shop")

def close(text):
    if text == "library":
        check()
    if text == "python":
        json.loads("")
    raise ValueError(text)

@app.function
@traced
def invoice(ctx: sf.Context, message: str) -> None:
    if message == "sdk":
        ctx.cancel("")
    close(message)
"""

LIBRARY = """import functools

def check():
    raise OSError("down")

def traced(function):
    @functools.wraps(function)
    def call(*arguments):
        return function(*arguments)
    return call
"""


def failure(tmp_path, monkeypatch, folder, message):
    name = f"billing_{len(list(tmp_path.parent.iterdir()))}_{tmp_path.name}"
    for path, text in ((f"{folder}/{name}/invoices.py", PROGRAM.replace("NAME", name)), (f"site-packages/{name}_library.py", LIBRARY)):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
        monkeypatch.syspath_prepend(tmp_path / path.partition("/")[0])
    app = importlib.import_module(f"{name}.invoices").app
    status, text, _ = begin(app, write_call(address(function_head("shop/invoice"), "a"), {}, [(b"", app._encode(message))]), print)
    assert status == 500
    return text[:300].decode().replace(name, "billing")


@pytest.mark.parametrize("folder", ["src", "site-packages"])
@pytest.mark.parametrize(
    ("message", "text"),
    [
        ("own", "ValueError: own (billing/invoices.py:12 in close)"),
        ("two\nlines", "ValueError: two (billing/invoices.py:12 in close)\nlines"),
        ("library", "OSError: down (billing/invoices.py:9 in close)"),
        ("python", "JSONDecodeError: Expecting value: line 1 column 1 (char 0) (billing/invoices.py:11 in close)"),
        ("sdk", "ValueError: the token is empty (billing/invoices.py:18 in invoice)"),
    ],
)
def test_the_error_names_the_last_line_of_the_program(tmp_path, monkeypatch, folder, message, text):
    assert failure(tmp_path, monkeypatch, folder, message) == text


@pytest.mark.parametrize("message", ["x" * 280, "é" * 150, "x" * 100_000], ids=len)
def test_a_long_text_does_not_push_the_place_out_of_what_a_worker_keeps(tmp_path, monkeypatch, message):
    assert failure(tmp_path, monkeypatch, "src", message).endswith(f"{message[0]}… (billing/invoices.py:12 in close)")

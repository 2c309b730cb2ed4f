"""Plays a model with OpenAI's API, and a shop. The model looks order 7 up, refunds its price, and reports the result."""

import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


def tool_call(number: int, name: str, **arguments: object) -> dict[str, Any]:
    function = {"name": name, "arguments": json.dumps(arguments)}
    return {"role": "assistant", "content": None, "tool_calls": [{"id": f"call-{number}", "type": "function", "function": function}]}


def model(messages: list[Any]) -> dict[str, Any]:
    results = [message["content"] for message in messages if message["role"] == "tool"]
    if not results:
        return tool_call(1, "LookUp", order=7)
    if len(results) == 1:
        return tool_call(2, "Refund", order=7, cents=json.loads(results[0])["cents"])
    return {"role": "assistant", "content": f"Your refund is {results[-1]}."}


class Services(ThreadingHTTPServer):
    def __init__(self, address: tuple[str, int]) -> None:
        super().__init__(address, Handler)
        self.paths: list[str] = []  # of all requests
        self.refunds: dict[str, Any] = {}  # by idempotency key
        self.failures: dict[str, list[int]] = {}  # for a path, the statuses of its next answers

    def act(self, path: str, body: Any, key: str) -> str:
        print(path, file=sys.stderr)
        self.paths.append(path)
        if path == "/orders":
            return json.dumps({"article": "teapot", "cents": 2500})
        if path == "/refunds":
            self.refunds.setdefault(key, body)
            return "paid"
        message = model(body["messages"])
        choice = {"index": 0, "message": message, "finish_reason": "tool_calls" if "tool_calls" in message else "stop"}
        return json.dumps({"id": "mock", "object": "chat.completion", "created": 0, "model": body["model"], "choices": [choice]})


class Handler(BaseHTTPRequestHandler):
    server: Services

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, answer = 200, self.server.act(self.path, body, self.headers.get("Idempotency-Key", ""))
        if failures := self.server.failures.get(self.path):  # after it has acted, which is the hard case
            status, answer = failures.pop(0), json.dumps({"error": {"message": "the mock has failed"}})
        self.send_response(status)
        self.send_header("Content-Type", "application/json" if answer.startswith("{") else "text/plain")
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer.encode())

    def log_message(self, *_: object) -> None:
        pass  # act prints what matters


if __name__ == "__main__":
    server = Services(("127.0.0.1", 8001))
    print("======== Running on http://127.0.0.1:8001 ========", flush=True)
    server.serve_forever()

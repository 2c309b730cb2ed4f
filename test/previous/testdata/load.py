"""Imports the modules that its arguments name. None of them may use the network meanwhile."""

import importlib
import sys


def refuse_network(event: str, arguments: tuple[object, ...]) -> None:
    # The addresses of the manual, such as 127.0.0.1:8080, may belong to another program on this machine.
    if event in ("socket.connect", "socket.bind", "socket.getaddrinfo", "socket.sendto"):
        raise SystemExit(f"an import has tried {event}{arguments}: add its file to notImported")


sys.addaudithook(refuse_network)
for name in sys.argv[1:]:
    importlib.import_module(name)

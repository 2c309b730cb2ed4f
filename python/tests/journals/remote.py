"""Runs applications on another version of the package. That takes a process, because stored failures name the package's modules."""

import os
import pickle
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import lru_cache
from pathlib import Path
from pkgutil import resolve_name
from typing import Any


@contextmanager
def serve(factory: str, package: Path, *folders: Path) -> Iterator[Callable[[Any, bytes], bytes]]:
    """Gives call(argument, body), which calls the application factory(argument). The factory is named as MODULE:FUNCTION."""
    assert (package / "statefun_kafka").is_dir(), f"{package} does not have the package"
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(map(str, (package, *folders)))}
    with subprocess.Popen(
        [sys.executable, "-P", __file__, factory], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment
    ) as child:

        def call(argument: Any, body: bytes) -> bytes:
            pickle.dump((argument, body), child.stdin)
            child.stdin.flush()
            return pickle.load(child.stdout)

        yield call


if __name__ == "__main__":
    app_of = lru_cache(resolve_name(sys.argv[1]))
    while sys.stdin.buffer.peek():
        argument, body = pickle.load(sys.stdin.buffer)
        pickle.dump(app_of(argument).call(body), sys.stdout.buffer)
        sys.stdout.buffer.flush()

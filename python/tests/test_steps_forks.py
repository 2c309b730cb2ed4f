"""A step may use multiprocessing, which ends its processes by a signal."""

import http.client
import json
import os
import re
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

import statefun_kafka as sf

PROGRAM = """
import multiprocessing, time, statefun_kafka as sf
app = sf.App("t")

@app.function
def idle(ctx: sf.Context, message: str) -> None: ...

@app.step
def render() -> int:
    child = multiprocessing.get_context("fork").Process(target=time.sleep, args=(60,))
    child.start()
    child.terminate()
    child.join()
    return child.exitcode
"""


@pytest.mark.parametrize("flags", [[], ["--processes", "2"]])
def test_the_signal_for_a_forked_process_ends_that_process_and_not_the_server(tmp_path, flags):
    (tmp_path / "forks.py").write_text(PROGRAM)
    command = [sys.executable, "-m", "statefun_kafka", "serve", "forks.py", "--port", "0", *flags]
    environment = os.environ | {"PYTHONPATH": str(Path(sf.__file__).parents[1])}
    with subprocess.Popen(command, cwd=tmp_path, env=environment, stderr=subprocess.PIPE, text=True) as server:
        try:
            address = next(found[1] for line in server.stderr if (found := re.search(r"http://([\d.:]+)", line)))
            for tag in "abc":
                with closing(http.client.HTTPConnection(address)) as connection:
                    connection.request("POST", "/", json.dumps({"step": "render", "key": "k", "attempt": 1, "tag": tag, "arguments": {}}))
                    assert json.load(connection.getresponse())["value"] == -signal.SIGTERM
        finally:
            server.terminate()
    assert server.returncode == 0

"""The command, as a user starts it. A script plays the runtime."""

import asyncio
import contextlib
import http.client
import os
import random
import re
import signal
import socket
import subprocess
import sys
import threading
import urllib.request
from pathlib import Path

import pytest

from statefun_kafka._serve import processes as _processes

SOURCE = str(Path(__file__).parent.parent / "src")

PATIENCE = 60  # seconds after which a test takes a wait for a hang

# The command kills no process that is slow to end, so a process that does not end by itself fails its test.
MAIN = """
import runpy
from statefun_kafka._serve import processes as _processes

_processes._END = 3600
runpy.run_module("statefun_kafka", run_name="__main__", alter_sys=True)
"""

# With these lines in a file of functions, its server waits for calls and for requests that are on their way, however slow the machine is.
PATIENT = """
from statefun_kafka._serve import server as _server

_server._LAST = 3600
_close = _server.Server.close
_server.Server.close = lambda server, drain: _close(server, 3600)
"""

FUNCTIONS = """
import os
import statefun_kafka as sf

app = sf.App("shop")


@app.function(topic="items")
async def cart(ctx: sf.Context, message: str) -> None:
    ctx.publish("out", f"WORD {os.getpid()}")
"""

RUNTIME = """#!/bin/sh
trap 'echo stopped; exit 0' TERM
echo "runtime $*"
[ "$1" = dev ] || exit 7
cat "$3"
while :; do sleep 0.05; done
"""


@pytest.fixture
def folder(tmp_path, monkeypatch):
    (tmp_path / "cart.py").write_text(FUNCTIONS)
    binaries = tmp_path / "bin"
    binaries.mkdir()
    (binaries / "statefun-kafka").write_text(RUNTIME)
    (binaries / "statefun-kafka").chmod(0o755)
    monkeypatch.setenv("PATH", f"{binaries}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setenv("PYTHONPATH", SOURCE)
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")  # two versions may have the same size within a second
    monkeypatch.chdir(tmp_path)
    return tmp_path


class Command:
    """A command that runs, and what it has printed."""

    def __init__(self, *arguments):
        self.process = subprocess.Popen(
            [sys.executable, "-c", MAIN, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        self.output = ""
        self.changed = threading.Condition()
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            with self.changed:
                self.output += line
                self.changed.notify_all()

    def wait_for(self, pattern):
        """The first match in what is printed."""
        with self.changed:
            found = self.changed.wait_for(lambda: re.search(pattern, self.output), PATIENCE)
        assert found, f"{pattern} is not in {self.output}"
        return found

    def stop(self, number=signal.SIGINT):
        self.process.send_signal(number)
        code = self.process.wait(PATIENCE)
        self.reader.join(PATIENCE)
        return code


def run(*arguments):
    done = subprocess.run([sys.executable, "-m", "statefun_kafka", *arguments], capture_output=True, text=True, timeout=PATIENCE)
    return done.returncode, done.stdout, done.stderr


def ask(url):
    """The functions that a server says it has, on a connection of its own."""
    return urllib.request.urlopen(url, timeout=PATIENCE).read().decode()


def save(file: Path, text: str) -> None:
    """Replaces a file at once: a command that watches it never sees it empty."""
    file.with_suffix(".new").write_text(text)
    file.with_suffix(".new").replace(file)


def free_port():
    """A port that stays free while a command starts: below those that the system hands out, and those of realkafka.FreePort."""
    while True:
        port = random.randrange(10_000, 20_000)
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port


def test_the_module_has_the_topics_of_the_functions(folder):
    code, out, _ = run("module", "cart.py", "--url", "http://functions:8000/", "--brokers", "kafka:9092")
    assert code == 0
    assert "urlPathTemplate: http://functions:8000/\n" in out
    assert "- topic: items\n      valueType: io.statefun.types/string\n      valueFormat: text\n      targets: [shop/cart]\n" in out


def test_the_module_has_the_schema_registry_of_the_application(folder):
    cart = (folder / "cart.py").read_text()
    (folder / "cart.py").write_text(cart.replace('App("shop")', 'App("shop", registry="${REGISTRY}", registry_keys=True)'))
    code, out, _ = run("module", "cart.py")
    assert code == 0
    assert 'kind: statefun-kafka.v1/registry\nspec:\n  url: "${REGISTRY}"\n' in out
    assert out.count("keyFormat: registry") == out.count("valueFormat: registry") == 2


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        (["module", "none.py"], "there is no file none.py"),
        (["module", "empty.py"], "empty has no functions: it needs app = statefun_kafka.App"),
        (["module", "two.py"], "two has several applications, choose one: two.py:a, two.py:b"),
        (["module", "cart.py:os"], "os of cart is no statefun_kafka.App"),
        (["serve", "cart.py", "--processes", "0"], "--processes is below 1"),
        (["serve", "cart.py", "--host", "0.0.0.0", "--port", "PORT"], "give --token-file FILE, or --open if only workers can reach it"),
        (["serve", "cart.py", "--host", "0.0.0.0", "--port", "PORT", "--open"], "cannot listen at 0.0.0.0:PORT"),
        (["serve", "cart.py", "--drain", "30"], "'30' is no duration: write a number and a unit"),
        (["serve", "cart.py", "--host", "127.0.0.1", "--port", "PORT"], "cannot listen at 127.0.0.1:PORT: Address already in use"),
    ],
)
def test_a_mistake_is_told_in_a_line(folder, arguments, text):
    (folder / "empty.py").write_text("")
    (folder / "two.py").write_text("import statefun_kafka as sf\na, b = sf.App('a'), sf.App('b')\n")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = str(taken.getsockname()[1])
        code, _, error = run(*(argument.replace("PORT", port) for argument in arguments))
    assert code != 0
    assert text.replace("PORT", port) in error
    assert "Traceback" not in error


@pytest.mark.parametrize(
    ("files", "target", "text"),
    [
        ({"v1.2/__init__.py": "", "v1.2/app.py": FUNCTIONS}, "v1.2/app.py", "the folder v1.2 cannot be imported"),
        ({"app.v2.py": FUNCTIONS}, "app.v2.py", "its name has a second dot"),
        ({"flat/signal.py": FUNCTIONS}, "flat/signal.py", "signal.py has the name of the module signal"),
        ({"flat/http/__init__.py": "", "flat/http/app.py": FUNCTIONS}, "flat/http/app.py", "http has the name of the module http"),
        ({"time.py": FUNCTIONS}, "time:app", "time.py has the name of the module time"),
        ({"cart/__init__.py": ""}, "cart.py", "the folder cart in place of cart.py"),
        ({"shop/__init__.py": "", "shop/models.py": "", "shop/app.py": "import models"}, "shop/app.py", "shop has an __init__.py"),
        ({"shop/models.py": "", "shop/app.py": "from . import models"}, "shop/app.py", "add an empty __init__.py"),
        ({"a/shop/models.py": "", "a/shop/app.py": "import shop.models"}, "a/shop/app.py", "add an empty __init__.py"),
        ({"shop_app.py": "import shop"}, "shop_app:app", "No module named 'shop'"),
        ({"shop/app.py": FUNCTIONS}, "shop", "shop is a folder"),
        ({"shop/app.py": FUNCTIONS}, "shop/app", "write shop/app.py"),
        ({"old.py": "class StatefulFunctions: ...\nfunctions = StatefulFunctions()"}, "old.py", "from statefun_kafka.official"),
        ({}, "cart.py:other", "cart has no variable other"),
    ],
)
def test_a_file_that_cannot_be_loaded_is_told_with_the_cause(folder, files, target, text):
    write_files(folder, files)
    code, _, error = run("module", target)
    assert code == 1
    assert text in error.splitlines()[-1]


def test_the_names_of_a_file_and_its_package_may_have_dashes(folder):
    write_files(folder, {"my-shop/__init__.py": "", "my-shop/models.py": "", "my-shop/my-app.py": "from . import models" + FUNCTIONS})
    code, out, _ = run("module", "my-shop/my-app.py")
    assert code == 0
    assert "shop/cart" in out


def write_files(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def test_all_other_commands_are_those_of_the_runtime(folder):
    assert run("topics", "--module", "module.yaml") == (7, "runtime topics --module module.yaml\n", "")


def test_the_help_has_the_commands_for_python_and_those_of_the_runtime(folder):
    _, out, _ = run("--help")
    assert re.search(r"(?s)dev FILE.*serve FILE.*module FILE.*runtime --help", out)


def test_a_program_in_path_that_leads_back_is_not_taken_for_the_runtime(folder, monkeypatch):
    shim = folder / "shims" / "statefun-kafka"
    shim.parent.mkdir()
    shim.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m statefun_kafka "$@"\n')
    shim.chmod(0o755)
    monkeypatch.setenv("PATH", f"{shim.parent}{os.pathsep}{folder / 'bin'}")
    assert run("version") == (7, "runtime version\n", "")
    monkeypatch.setenv("PATH", str(shim.parent))
    code, _, error = run("version")
    assert code == 1
    assert "installed without the runtime" in error


def test_an_error_of_the_file_is_shown_with_its_line(folder):
    (folder / "wrong.py").write_text("\nint('seven')\n")
    code, _, error = run("serve", "wrong.py")
    assert code == 1
    assert 'wrong.py", line 2' in error


@pytest.mark.parametrize("processes", ["1", "2"])
def test_functions_are_served_until_the_command_is_stopped(folder, processes):
    port = free_port()
    command = Command("serve", "cart.py", "--port", str(port), "--processes", processes)
    command.wait_for(f"at http://127.0.0.1:{port}")
    assert all("shop/cart" in ask(f"http://127.0.0.1:{port}/") for _ in range(4))
    assert command.stop(signal.SIGTERM) == 0


def test_a_process_that_ends_is_started_again(folder):
    (folder / "cart.py").write_text(FUNCTIONS + "print('pid', os.getpid(), flush=True)\n")
    port = free_port()
    command = Command("serve", "cart.py", "--port", str(port), "--processes", "2")
    command.wait_for("2 processes serve")
    os.kill(int(command.wait_for(r"pid (\d+)")[1]), signal.SIGKILL)
    command.wait_for("has ended with the status -9, and is started again")
    command.wait_for(r"(?s)(pid \d+.*){3}")
    assert "shop/cart" in ask(f"http://127.0.0.1:{port}/")
    assert command.stop() == 0


def test_dev_loads_functions_again_when_they_are_saved(folder):
    command = Command("dev", "cart.py", "--topic", "more")
    url = command.wait_for(r"urlPathTemplate: (\S+)")[1]
    assert re.search(r"runtime dev --module \S+/module.yaml --topic more\n", command.output)
    assert "shop/cart\n" in ask(url)
    save(folder / "cart.py", FUNCTIONS.replace("def cart", "def basket"))
    command.wait_for("cart.py was saved: the new functions are in use")
    assert "shop/basket\n" in ask(url)
    save(folder / "cart.py", "this is no Python")
    command.wait_for("cart.py was saved, but cannot be loaded: the old functions go on")
    assert "SyntaxError" in command.output
    assert "importlib" not in command.output
    assert "shop/basket\n" in ask(url)
    assert command.stop() == 0
    assert command.output.endswith("stopped\n")


def test_old_functions_answer_no_more_when_the_new_ones_are_said_to_be_in_use(folder):
    command = Command("dev", "cart.py")
    kept = http.client.HTTPConnection(command.wait_for(r"urlPathTemplate: http://([^/]+)")[1], timeout=PATIENCE)
    kept.request("GET", "/")
    assert b"shop/cart" in kept.getresponse().read()
    save(folder / "cart.py", FUNCTIONS.replace("def cart", "def basket"))
    command.wait_for("the new functions are in use")
    kept.request("GET", "/")
    with pytest.raises(ConnectionError):
        kept.getresponse()
    kept.close()
    assert command.stop() == 0


def test_a_process_that_is_interrupted_while_it_loads_prints_no_traceback(folder):
    (folder / "cart.py").write_text("raise KeyboardInterrupt")
    code, out, errors = run("dev", "cart.py")
    assert code != 0
    assert "Traceback" not in out + errors


def test_dev_watches_a_file_outside_the_current_folder(folder, monkeypatch):
    monkeypatch.chdir(folder / "bin")
    command = Command("dev", "../cart.py")
    command.wait_for("urlPathTemplate")
    save(folder / "cart.py", FUNCTIONS + "\n# changed")
    command.wait_for("cart.py was saved: the new functions are in use")
    assert command.stop() == 0


def test_dev_serves_the_official_api_at_the_port_that_its_module_names(folder):
    (folder / "old.py").write_text(
        "from statefun_kafka.official import StatefulFunctions\n\n"
        "functions = StatefulFunctions()\nfunctions.register('shop/old', lambda context, message: None)\n"
    )
    (folder / "module.yaml").write_text("written by hand\n")
    port = free_port()
    command = Command("dev", "old.py", "--port", str(port), "--module", "module.yaml")
    command.wait_for("runtime dev --module module.yaml\nwritten by hand")
    assert "shop/old\n" in ask(f"http://127.0.0.1:{port}/")
    assert command.stop() == 0


def test_no_connection_is_refused_while_functions_are_replaced(folder):
    save(folder / "cart.py", FUNCTIONS + PATIENT)
    command = Command("dev", "cart.py")
    url = command.wait_for(r"urlPathTemplate: (\S+)")[1]
    failures, answered, over = [], threading.Semaphore(0), False

    def load():
        while not over:
            try:
                ask(url)
                answered.release()
            except OSError as error:
                failures.append(error)

    clients = [threading.Thread(target=load) for _ in range(4)]
    for client in clients:
        client.start()
    for version in range(3):
        save(folder / "cart.py", f"{FUNCTIONS}{PATIENT}\n# {version}")
        command.wait_for(f"(?s)(new functions are in use.*){{{version + 1}}}")
    enough = all(answered.acquire(timeout=PATIENCE) for _ in range(11))
    over = True
    for client in clients:
        client.join()
    assert command.stop() == 0
    assert failures == []
    assert enough


def test_functions_end_their_calls_before_the_server_stops(folder):
    """The server stops with the last call: it does not use up the hour that it gives its calls here."""
    (folder / "slow.py").write_text(
        "import asyncio\nimport statefun_kafka as sf\n\napp = sf.App('shop')\n\n\n@app.function\n"
        "async def slow(ctx: sf.Context, message: str) -> None:\n    print('begins', flush=True)\n    await asyncio.sleep(0.3)\n"
        "    ctx.publish('out', 'done')\n" + PATIENT
    )
    from statefun_kafka._app.types import STRING
    from statefun_kafka._wire.protobuf import address, function_head
    from statefun_kafka.testing._answer import write_call

    port = free_port()
    command = Command("serve", "slow.py", "--port", str(port))
    command.wait_for("served at")
    body = write_call(address(function_head("shop/slow"), "x"), {}, [(b"", STRING.typed(STRING.encode("go")))])
    answers = []

    def call():
        answers.append(urllib.request.urlopen(f"http://127.0.0.1:{port}/", body, timeout=PATIENCE).read())

    client = threading.Thread(target=call)
    client.start()
    command.wait_for("begins")
    assert command.stop() == 0
    client.join()
    assert b"done" in answers[0]


GATED = """
import asyncio, os, time
import statefun_kafka as sf

app = sf.App("shop")


@app.function
async def slow(ctx: sf.Context, message: str) -> None:
    print("begins", flush=True)
    while not os.path.exists("gate"):
        time.sleep(0.02) if message == "block" else await asyncio.sleep(0.02)
    ctx.publish("out", "done")
"""


@contextlib.contextmanager
def draining(folder, message, *flags):
    """A server that has got SIGTERM during a call, which ends when the file gate exists, and the connection of that call."""
    from statefun_kafka._app.types import STRING
    from statefun_kafka._wire.protobuf import address, function_head
    from statefun_kafka.testing._answer import write_call

    (folder / "slow.py").write_text(GATED)
    command = Command("serve", "slow.py", "--port", str(port := free_port()), *flags)
    try:
        command.wait_for(" at http://")
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
            body = write_call(address(function_head("shop/slow"), "x"), {}, [(b"", STRING.typed(STRING.encode(message)))])
            connection.request("POST", "/", body)
            command.wait_for("begins")
            command.process.terminate()
            yield command, connection
    finally:
        (folder / "gate").touch()
        command.stop()


@pytest.mark.parametrize("processes", ["1", "2"])
def test_calls_get_the_drain_time(folder, monkeypatch, processes):
    monkeypatch.setenv("STATEFUN_DRAIN", "59min30s")
    with draining(folder, "wait", "--processes", processes) as (command, connection):
        command.wait_for("get up to 3570 seconds")
        (folder / "gate").touch()
        assert b"done" in connection.getresponse().read()
        assert command.process.wait(PATIENCE) == 0


@pytest.mark.parametrize("processes", ["1", "2"])
def test_calls_are_cut_off_after_the_drain_time(folder, processes):
    with draining(folder, "wait", "--processes", processes, "--drain", "50ms") as (command, _):
        command.wait_for("cut off after 0.05 seconds")
        assert command.process.wait(PATIENCE) == 0


@pytest.mark.parametrize("processes", ["1", "2"])
def test_a_second_signal_ends_the_drain_of_a_function_that_blocks(folder, processes):
    with draining(folder, "block", "--processes", processes, "--drain", "1h") as (command, connection):
        for _ in range(5 * PATIENCE):  # two signals that are handled within a moment count as one
            with contextlib.suppress(subprocess.TimeoutExpired):
                command.process.wait(0.2)
            command.process.terminate()
        assert command.process.returncode == 128 + signal.SIGTERM
        with pytest.raises(ConnectionError):
            connection.getresponse()


def test_a_process_whose_function_never_returns_is_ended(folder, monkeypatch):
    """Also one that was replaced: it would use a core for ever, and outlive the command."""
    (folder / "cart.py").write_text(FUNCTIONS + "import threading\nthreading.Thread(target=threading.Event().wait).start()\n")
    monkeypatch.setattr(_processes, "_END", 0.0)
    workers = []

    async def run():
        pool = _processes.Pool(_processes.Job("cart.py", drain=0), workers.append)
        assert await pool.grow()
        assert await pool.replace()
        await pool.close()
        return [worker.process.returncode for worker in workers]

    assert asyncio.run(asyncio.wait_for(run(), PATIENCE)) == [-signal.SIGKILL] * 2


@pytest.mark.parametrize("processes", ["1", "2"])
def test_serve_demands_a_token(folder, processes):
    arguments = ("serve", "cart.py", "--processes", processes, "--token-file", "tokens", "--port", str(port := free_port()))
    code, _, error = run(*arguments)
    assert (code, "tokens cannot be read: No such file" in error) == (1, True)
    (folder / "tokens").write_text("s3cret\n")
    command = Command(*arguments)
    try:
        command.wait_for(" at http://")
        for token, status in (("wrong", 401), ("s3cret", 400)):  # the body is no call
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
                connection.request("POST", "/", b"x", {"Authorization": f"Bearer {token}"})
                assert connection.getresponse().status == status
    finally:
        command.stop()


@pytest.mark.parametrize("flags", [(), ("--module=own.yaml",), ("-m", "own.yaml")])
def test_dev_names_an_application_without_topics_in_the_module_so_that_an_id_of_the_user_wins(folder, flags):
    (folder / "cart.py").write_text(FUNCTIONS.replace('(topic="items")', ""))
    command = Command("dev", "cart.py", *flags)
    try:
        assert command.wait_for(r"runtime dev --module \S+(.*)\n")[1].split() == list(flags)
        command.wait_for("application: shop\n")
    finally:
        command.stop()


def test_dev_notices_a_file_that_is_saved_while_it_is_loaded(folder):
    command = Command("dev", "cart.py")
    try:
        url = command.wait_for(r"urlPathTemplate: (\S+)")[1]
        later = FUNCTIONS.replace("def cart", "def basket")
        save(folder / "cart.py", f"{FUNCTIONS}\nimport pathlib\npathlib.Path(__file__).write_text({later!r})\n")
        command.wait_for("the new functions are in use")  # which is not said of the version in between
        assert "shop/basket\n" in ask(url)
    finally:
        command.stop()


def test_dev_stops_the_runtime_when_its_terminal_is_closed(folder):
    """The runtime is in another process group, and would keep its ports."""
    runtime = folder / "bin" / "statefun-kafka"
    runtime.write_text("#!/bin/sh\ntrap 'echo stopped; exit 0' TERM\necho ready\nwhile kill -0 $PPID; do sleep 0.05; done\n")
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)  # the tests may run under nohup
    command = Command("dev", "cart.py")
    signal.signal(signal.SIGHUP, before)
    command.wait_for("ready")
    assert command.stop(signal.SIGHUP) == 0
    assert command.output.endswith("stopped\n")


def test_the_runtime_ends_when_dev_is_killed(folder):
    runtime = folder / "bin" / "statefun-kafka"
    runtime.write_text('#!/bin/sh\necho "ready $_STATEFUN_KAFKA_STOP_WITH_INPUT"\n[ -p /dev/stdin ] && cat && echo stopped\n')
    command = Command("dev", "cart.py")
    try:
        command.wait_for("ready 1")
    finally:
        code = command.stop(signal.SIGKILL)
    assert code == -signal.SIGKILL
    assert "stopped\n" in command.output
    assert not command.reader.is_alive()  # the process with the functions has ended too


def test_processes_that_stop_refuse_connections(folder):
    """Nobody would answer them, and the next server could not have the port."""
    (folder / "cart.py").write_text(
        FUNCTIONS + "import atexit, time\n\n@atexit.register\ndef linger():\n    print('ends', flush=True)\n"
        "    while not os.path.exists('go'):\n        time.sleep(0.01)\n"
    )
    port = free_port()
    command = Command("serve", "cart.py", "--port", str(port), "--processes", "2")
    try:
        command.wait_for("2 processes serve")
        command.process.terminate()
        command.wait_for("ends")
        socket.create_server(("127.0.0.1", port)).close()
    finally:
        (folder / "go").touch()
        command.process.wait(PATIENCE)

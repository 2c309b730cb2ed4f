"""What the commands make of their arguments, and of a program's logging."""

import logging
import subprocess
import sys
from pathlib import Path

import pytest

from statefun_kafka import command
from statefun_kafka._serve.terminal import default_logging


@pytest.mark.parametrize(
    ("line", "ours"),
    [
        ("shop.flows", "shop.flows"),
        ("flows --topic a", "flows --topic a"),
        ("--topic a.py flows.py", "flows.py --topic a.py"),
        ("--topic=a shop.flows:app -m b", "shop.flows:app --topic=a -m b"),
        ("-m b --strict flows", "flows -m b --strict"),
        ("", None),
        ("--module b --topic shop.flows", None),
        ("--broker-addr localhost:kafka", None),
        ("module.yaml", None),
        ("modules", None),
    ],
)
def test_dev_finds_the_functions_among_its_arguments(monkeypatch, tmp_path, line, ours):
    (tmp_path / "modules").mkdir()
    (tmp_path / "modules" / "a.yaml").touch()
    monkeypatch.chdir(tmp_path)
    got = []
    monkeypatch.setattr(command, "_dev", got.append)
    monkeypatch.setattr(command, "_run", got.append)
    monkeypatch.setattr(sys, "argv", ["statefun-kafka", "dev", *line.split()])
    command.main()
    assert got == [(ours or f"dev {line}").split()]


@pytest.mark.parametrize("processes", ["1", "2"])
def test_serve_keeps_the_format_and_the_level_of_the_program(monkeypatch, tmp_path, processes):
    (tmp_path / "own.py").write_text("import logging\nlogging.basicConfig(level=10, format='<%(message)s>')\nlogging.debug('one')\n")
    monkeypatch.setenv("PYTHONPATH", str(Path(command.__file__).parents[1]))
    arguments = [sys.executable, "-m", "statefun_kafka", "serve", "own.py", "--port", "0", "--processes", processes]
    ended = subprocess.run(arguments, cwd=tmp_path, capture_output=True, text=True)  # because the file has no functions
    assert "<one>" in ended.stderr


def test_only_lines_without_a_handler_get_the_default_format(monkeypatch, capsys, caplog):
    caplog.set_level(logging.WARNING)  # which restores the level afterwards
    plain, own = logging.getLogger("plain"), logging.getLogger("own")
    with monkeypatch.context() as patch:
        patch.setattr(logging.root, "handlers", [])
        patch.setattr(logging, "lastResort", None)
        patch.setattr(own, "handlers", [logging.StreamHandler()])
        with default_logging():
            plain.info("during the import")
        plain.info("afterwards")
        own.info("once")
    lines = [line.split(" ", 2)[-1] for line in capsys.readouterr().err.splitlines() if "plain" in line or "once" in line]
    assert lines == ["INFO plain: during the import", "INFO plain: afterwards", "once"]

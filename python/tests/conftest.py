import zoneinfo

import pytest

from statefun_kafka._app.log import failures
from statefun_kafka.workflow._address import cache


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--select", action="append", help="run only the tests whose ids begin so; the opposite of --deselect")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if beginnings := config.getoption("--select"):
        items[:] = [item for item in items if item.nodeid.startswith(tuple(beginnings))]


@pytest.fixture(autouse=True)
def _no_earlier_failures(monkeypatch: pytest.MonkeyPatch) -> None:
    """The failure of an earlier test would hide the same one of this test."""
    monkeypatch.setattr(failures, "_end", float("-inf"))


@pytest.fixture
def each_call_replays(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cache, "runs", cache.Cache(0))


# Some builds of Python look for time zones in their own folder alone, and come without any.
zoneinfo.reset_tzpath([*zoneinfo.TZPATH, "/usr/share/zoneinfo"])

import zoneinfo

import pytest

from statefun_kafka._serve import calls as _calls


@pytest.fixture(autouse=True)
def _no_earlier_failures(monkeypatch: pytest.MonkeyPatch) -> None:
    """The failure of an earlier test would hide the same one of this test."""
    monkeypatch.setattr(_calls, "failures", _calls.Failures())


# Some builds of Python look for time zones in their own folder alone, and come without any.
zoneinfo.reset_tzpath([*zoneinfo.TZPATH, "/usr/share/zoneinfo"])

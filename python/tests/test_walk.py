import importlib
import sys

import pytest

from statefun_kafka._app.walk import Walk


@pytest.mark.parametrize(("is_installed", "entered"), [(True, ["main"]), (False, ["main", "outer", "inner"])])
def test_the_walk_enters_no_library_that_pip_has_put_beside_the_program(tmp_path, monkeypatch, is_installed, entered):
    (tmp_path / "vendored").mkdir()
    (tmp_path / "vendored" / "__init__.py").write_text("class Tool:\n    def inner(): pass\ndef outer(): Tool.inner()\n")
    (tmp_path / "beside.py").write_text("import vendored\ndef main(): vendored.outer()\n")
    if is_installed:
        (tmp_path / "vendored-1.0.dist-info").mkdir()
        (tmp_path / "vendored-1.0.dist-info" / "RECORD").write_text("vendored/__init__.py,,\n")
    monkeypatch.syspath_prepend(tmp_path)
    try:
        walk = Walk([importlib.import_module("beside").main], ())
    finally:
        del sys.modules["beside"], sys.modules["vendored"]
    assert [each.__name__ for each in walk.functions] == entered

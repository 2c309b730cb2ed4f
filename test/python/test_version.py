"""The version that python/version.py finds in clones, archives and copies."""

import os
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest
from packaging.version import Version

PYTHON = Path(__file__).parents[2] / "python"


def git(folder: Path, *arguments: str, second: int = 0) -> str:
    settings = {"GIT_COMMITTER_DATE": f"2026-12-30T23:45:{second:02}+01:00", "GIT_CONFIG_GLOBAL": os.devnull}
    command = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments]
    return subprocess.check_output(command, cwd=folder, env=os.environ | settings, text=True)


def version(folder: Path) -> Version:
    return Version(runpy.run_path(str(folder / "version.py"))["version"]())


def commit(folder: Path, second: int) -> Version:
    git(folder, "add", ".")
    git(folder, "commit", "--allow-empty", "-m", "change", second=second)
    return version(folder)


@pytest.fixture
def sdk(tmp_path: Path) -> Path:
    folder = tmp_path / "clone" / "sdk"
    folder.mkdir(parents=True)
    for name in "version.py", ".gitattributes":
        shutil.copy(PYTHON / name, folder)
    (folder / "VERSION").write_text("0.6.0-dev\n" + (PYTHON / "VERSION").read_text().partition("\n")[2])
    git(folder.parent, "init")
    return folder


def test_a_later_commit_has_a_higher_version_whatever_the_tags(sdk: Path) -> None:
    versions = [Version("0.5.0"), commit(sdk, 0)]
    git(sdk, "tag", "v3.4.0-prod")
    versions += [commit(sdk, second) for second in [0] * 11 + [1]]
    for number in "0.6.0-rc.1", "0.6.0-rc.2-dev", "0.6.0", "0.7.0-dev":
        (sdk / "VERSION").write_text(number)
        versions.append(commit(sdk, 2))
    assert versions == sorted(set(versions))
    assert versions[-2] == Version("0.6.0")


def test_a_shallow_clone_and_an_archive_have_the_version_of_their_commit(sdk: Path, tmp_path: Path) -> None:
    commit(sdk, 0)
    want = commit(sdk, 1)
    assert str(want) == "0.6.0.dev20261230224501+g" + git(sdk, "rev-parse", "HEAD")[:7]
    git(tmp_path, "clone", "--depth=1", sdk.parent.as_uri(), "shallow")
    git(sdk.parent, "archive", "--output", str(tmp_path / "sources.zip"), "HEAD")
    shutil.unpack_archive(tmp_path / "sources.zip", tmp_path / "archive")
    assert version(tmp_path / "shallow" / "sdk") == version(tmp_path / "archive" / "sdk") == want


def test_what_is_not_committed_does_not_pass_for_a_commit(sdk: Path, tmp_path: Path) -> None:
    committed = commit(sdk, 0)
    for copy in tmp_path / "outside", sdk.parent / "untracked":
        assert version(shutil.copytree(sdk, copy)) == Version("0.6.0.dev0")
    (sdk / ".gitattributes").unlink()
    assert str(version(sdk)) == f"{committed}.changed"

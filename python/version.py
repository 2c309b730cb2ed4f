"""Prints the version of these sources, for the wheel, make build and make release.

The first line of the file VERSION has the number. Between two releases it ends with -dev, and the
commit is added: v0.6.0-dev.20261230224500+g1234567. The time of the commit orders such versions,
because shallow clones and source archives know that time but cannot count commits.
The Go package internal/version makes the same text for a plain go build.
"""

import os
import shutil
import subprocess
import time
from pathlib import Path

FOLDER = Path(__file__).resolve().parent


def version() -> str:
    """Returns a semantic version. Python's tools accept it and write it in their own way."""
    if given := os.environ.get("STATEFUN_KAFKA_VERSION"):
        return "v" + given.removeprefix("v")
    number, *archived = (FOLDER / "VERSION").read_text().split()
    if not number.endswith("-dev"):
        return f"v{number}"
    if _is_committed():
        seconds, build = _commit()
    elif archived and archived[0].isdigit():
        seconds, build = archived[0], f"g{archived[1][:7]}"
    else:
        return f"v{number}"
    return f"v{number}.{time.strftime('%Y%m%d%H%M%S', time.gmtime(int(seconds)))}+{build}"


def _is_committed() -> bool:
    """Tells whether a git repository has this folder: a clone, or a user's own with a copy of it."""
    command = ["git", "cat-file", "-e", "HEAD:./VERSION"]
    return shutil.which("git") is not None and subprocess.run(command, cwd=FOLDER, capture_output=True).returncode == 0


def _commit() -> tuple[str, str]:
    """Returns the time of the commit, and the part of the version after the plus sign."""
    seconds, commit = _git("rev-list", "--timestamp", "--max-count=1", "HEAD").split()
    build = f"g{commit[:7]}"
    # A rebase makes several commits in one second. Pip sorts a number after a word.
    if earlier := int(_git("rev-list", "--count", f"--max-age={seconds}", "HEAD")) - 1:
        build = f"{earlier}.{build}"
    if _git("status", "--porcelain", "--untracked-files=no"):
        build += ".changed"
    return seconds, build


def _git(*arguments: str) -> str:
    return subprocess.check_output(["git", "--no-optional-locks", *arguments], cwd=FOLDER, text=True)


if __name__ == "__main__":
    print(version())

"""The tokens that a server demands of workers."""

from __future__ import annotations

import hashlib
import ipaddress
import os
import re
import time
from pathlib import Path

from .._app.log import log

REFUSAL = "these functions need a token that their server knows: give the worker a log-in (statefun-kafka.v1/login) for their endpoint"
CHALLENGE = 'Bearer realm="statefun"'

TokenFile = str | os.PathLike[str]

_LARGEST_FILE = 1 << 20
_FRESH = 1.0  # seconds for which a token that was in the file is accepted without another look


def default_file() -> str | None:
    """The file of tokens that the environment names, as the Helm chart does."""
    return os.environ.get("STATEFUN_FUNCTION_TOKEN_FILE") or None


def is_open() -> bool:
    """Whether the environment lets other machines call without a token."""
    return os.environ.get("STATEFUN_OPEN", "").lower() in ("true", "1")


def is_loopback(host: str) -> bool:
    """Whether only this machine reaches a server that listens at the host."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def exposed(host: str, remedy: str) -> str:
    """Why a server without tokens does not listen beyond loopback."""
    return f"anybody who reaches {host or 'this machine'} could run the functions and steps: give {remedy} if only workers can reach it"


class Tokens:
    """The tokens of a file, one on each line. The file may change while the server runs."""

    def __init__(self, file: TokenFile) -> None:
        """An OSError or a ValueError says why the file has no tokens."""
        self._file = Path(file).absolute()
        self._digests = self._read()
        self._read_at = time.monotonic()
        self._problem = ""

    def allow(self, authorization: str) -> bool:
        """Whether the value of a header Authorization has one of the tokens."""
        scheme, _, token = authorization.strip().partition(" ")
        if scheme.lower() != "bearer":
            return False
        digest = _digest(token.strip().encode("latin-1"))
        # A worker may have a new token as soon as the file has it, so an unknown token is a reason to look.
        if digest not in self._digests or time.monotonic() > self._read_at + _FRESH:
            self._refresh()
        return digest in self._digests

    def _refresh(self) -> None:
        """Reads the file again. While it has no tokens nobody is let in, which costs no message: a worker waits after 401."""
        self._read_at = time.monotonic()
        try:
            self._digests, self._problem = self._read(), ""
        except (OSError, ValueError) as error:
            if str(error) != self._problem:
                log.error("all calls are refused: %s", error)
            self._digests, self._problem = set(), str(error)

    def _read(self) -> set[bytes]:
        try:
            with self._file.open("rb") as file:
                content = file.read(_LARGEST_FILE + 1)
        except OSError as error:
            raise OSError(f"the token file {self._file} cannot be read: {error.strerror}") from None
        if len(content) > _LARGEST_FILE:
            raise ValueError(f"the token file {self._file} has more than {_LARGEST_FILE} bytes: it should have one token on each line")
        lines = [line.strip() for line in content.removeprefix(b"\xef\xbb\xbf").splitlines()]
        lines = [b"" if line.startswith(b"#") else line for line in lines]  # else a comment would be a token that is easy to guess
        for number, line in enumerate(lines, 1):
            if not re.fullmatch(rb"[!-~]*", line):
                raise ValueError(f"{self._file}:{number}: a token has ASCII characters and no spaces: write it alone, and save it as UTF-8")
        if not any(lines):
            raise ValueError(f"the token file {self._file} is empty: write a token into it, such as that of 'openssl rand -hex 32'")
        return {_digest(line) for line in lines if line}


def _digest(token: bytes) -> bytes:
    """Digests are compared in place of tokens, so that the time of a comparison tells nothing about a token."""
    return hashlib.sha256(token).digest()

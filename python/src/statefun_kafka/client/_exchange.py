"""Repeats a request until its outcome is known, by the statuses of docs/reference/http-ingress.md.

Nothing here waits or uses the network. A Plan yields requests and pauses, so the blocking and the async client share all decisions.
"""

import random
from collections.abc import Generator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from email.utils import mktime_tz, parsedate_tz
from time import monotonic, time
from typing import NamedTuple, TypeAlias, TypeVar
from urllib.parse import urlsplit

import msgspec

from .._codec.invalid import short
from ._errors import ClientError, OutcomeUnknown, Pending, Refused, Unavailable

T = TypeVar("T")

VERSION_HEADER = "Statefun-Workflow-Version"

_LONGEST_WAIT = 10  # seconds of one request, so that a frozen worker does not use up the whole time-out
_GRACE = 3  # seconds in which a worker can still say how the request stands
_FIRST_PAUSE, _LONGEST_PAUSE = 0.05, 1.0
_OF_A_GATEWAY = (401, 403, 404, 405, 407, 413, 414, 431)  # with these, a proxy has not passed the request on
_LASTING = (501, 505)  # the server errors that a retry does not mend


class GivenKey(str):
    """An idempotency key of the caller, who may have sent a message with it before."""


class Request(NamedTuple):
    method: str
    url: str
    headers: dict[str, str]
    content: bytes | None
    timeout: float


class Response(NamedTuple):
    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def type(self) -> str:
        """The type name of a function's answer. It is empty if a worker or a proxy has answered."""
        return self.headers.get("statefun-type", "")

    def is_problem(self) -> bool:
        return self.headers.get("content-type", "").startswith("application/problem+json")

    def is_transient(self) -> bool:
        """An unknown server error counts as 500. A worker's own 502 is about the function's answer, which stays as it is."""
        if self.status == 502:
            return not self.is_problem()
        return self.status in (408, 421, 425, 429) or (self.status >= 500 and self.status not in _LASTING)

    def retry_after(self) -> float:
        """In seconds. A date counts from the sender's own Date, because clocks differ."""
        text = self.headers.get("retry-after", "").strip()
        if text == "1" and self.status == 503 and self.is_problem():  # A worker always says so, and most handovers are shorter.
            return 0
        if text.isdecimal():
            return float(text)
        with suppress(ValueError, OverflowError):
            if date := parsedate_tz(text):
                sent = parsedate_tz(self.headers.get("date", ""))
                return max(mktime_tz(date) - (mktime_tz(sent) if sent else time()), 0)
        return 0

    def reason(self) -> str:
        with suppress(ValueError, KeyError, TypeError):
            return str(msgspec.json.decode(self.body)["detail" if self.is_problem() else "reason"])
        return f"status {self.status} {short(self.body.decode(errors='replace'))}".strip()


class NoResponse(NamedTuple):
    reason: str
    was_sent: bool


Plan: TypeAlias = Generator[Request | float, Response | NoResponse | None, T]


class Workers:
    """The addresses of a client. It stays with one until that one fails."""

    def __init__(self, urls: str | Sequence[str], token: str | None) -> None:
        self.urls = [each.rstrip("/") for each in ([urls] if isinstance(urls, str) else urls)]
        if not self.urls or not all(each.scheme in ("http", "https") and each.hostname for each in map(urlsplit, self.urls)):
            raise ValueError('the address of a worker is a URL: write, for example, "http://127.0.0.1:8080"')
        self.current = self.urls[0]
        self.headers = {"Authorization": f"Bearer {header_value('the token', token.strip())}"} if token else {}

    def in_turn(self) -> list[str]:
        at = self.urls.index(self.current)
        return self.urls[at:] + self.urls[:at]

    def leave(self, url: str) -> None:
        self.current = self.urls[(self.urls.index(url) + 1) % len(self.urls)]


def header_value(what: str, text: str) -> str:
    """Checks a text early, because the error of the HTTP library would quote a token."""
    if not (isinstance(text, str) and text and text.isascii() and text.isprintable()):
        raise ValueError(f"{what} must be a str of printable ASCII, and not empty")
    return text


class Deadline:
    """The time of one operation, with the growing pauses between its requests."""

    def __init__(self, seconds: float) -> None:
        self.seconds, self._end, self._pause = seconds, monotonic() + seconds, _FIRST_PAUSE

    def left(self) -> float:
        return max(self._end - monotonic(), 0)

    def pause(self) -> float:
        pause, self._pause = self._pause, min(2 * self._pause, _LONGEST_PAUSE)
        return min(pause * random.uniform(0.5, 1), self.left())


@dataclass
class Exchange:
    """One read or message. A message without a key only asks something, so it does no harm if it arrives twice."""

    workers: Workers
    subject: str  # begins each error
    path: str
    deadline: Deadline
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes | None = None
    key: str | None = None
    waits: bool = True  # for the function's answer, and not only for the commit

    _query: str = ""  # fetches the answer, once the message is committed
    _may_have_arrived: bool = False
    _not_before: dict[str, float] = field(default_factory=dict)  # by URL, the end of its Retry-After

    def run(self) -> Plan[Response]:
        url = self.workers.current
        while True:
            began, wait = monotonic(), int(min(self.deadline.left(), _LONGEST_WAIT))
            got = yield self._request(url, wait)
            assert got is not None
            if isinstance(got, Response) and self._is_final(got):
                return got
            trouble = self._note(got)
            if trouble:
                self.workers.leave(url)
                trouble = f"{urlsplit(url).netloc.rpartition('@')[2]}: {trouble}"
                if isinstance(got, Response) and (seconds := got.retry_after()):
                    self._not_before[url], trouble = monotonic() + seconds, f"{trouble}; Retry-After is {seconds:.0f} s"
            url = min(self.workers.in_turn(), key=self._delay)
            if self._delay(url) >= self.deadline.left():
                raise self._out_of_time(trouble)
            if trouble or monotonic() - began < 1:  # an ingress may have wait: 0s
                yield max(self.deadline.pause(), self._delay(url))

    def _delay(self, url: str) -> float:
        return max(self._not_before[url] - monotonic(), 0) if url in self._not_before else 0

    def _request(self, url: str, wait: int) -> Request:
        headers = self.workers.headers | self.headers
        if self.body is not None:
            headers["Prefer"] = f"wait={wait}" if self.waits else "respond-async"
        if self.body is None or self._query:
            return Request("GET", url + self.path + self._query, headers, None, wait + _GRACE)
        if self.key:
            headers["Idempotency-Key"] = '"{}"'.format(self.key.replace("\\", "\\\\").replace('"', '\\"'))
        return Request("POST", url + self.path, headers, self.body, wait + _GRACE)

    def _is_final(self, got: Response) -> bool:
        if self.body is None:
            return got.status == 200 or (got.status == 404 and got.is_problem() and "etag" in got.headers)
        return bool(got.type) or (not self.waits and (got.status == 204 or _is_committed(got)))

    def _note(self, got: Response | NoResponse) -> str:
        """Notes what an attempt proves, and returns what went wrong with it. It raises if another attempt would not help."""
        if isinstance(got, NoResponse):
            self._may_have_arrived |= got.was_sent
            return got.reason
        if _is_committed(got):
            self._query = "?" + urlsplit(got.headers["location"]).query  # the path would lack the prefix of a proxy
            self._may_have_arrived = True
            return ""
        if got.status == 404 and self._query and not self.key:  # the answer is kept for a minute only
            self._query = ""
        elif got.is_transient():
            self._may_have_arrived |= not (got.is_problem() and got.status in (421, 429, 503))
        else:
            raise self._final_error(got)
        return got.reason()

    def _final_error(self, got: Response) -> ClientError:
        reason, status = got.reason(), got.status
        if not got.is_problem() and status not in _OF_A_GATEWAY:
            advice = "Check that the URL leads to the HTTP ingress of a worker, and that the module has no answer: false"
            if 300 <= status < 400 and (location := got.headers.get("location")):
                reason, advice = f"status {status} redirects to {location}", "The client follows no redirect: give it the final URL"
            return self.error(OutcomeUnknown if self.key else ClientError, f"no function has answered: {reason}", status, advice)
        if status >= 500:
            return self.error(OutcomeUnknown if self.key else ClientError, reason, status)
        if self._query and status != 400:
            return self.error(ClientError, reason, status, "The message is committed, but its answer cannot be fetched")
        # A refusal proves nothing about an earlier attempt, unless it is about the message itself.
        if self.key and self._may_have_arrived and status not in (400, 422):
            return self._unsettled(reason)
        if status == 404:  # As Refused, it would look like a workflow's answer that there is no such run.
            return self.error(ClientError, reason, status, "Check the URL, and generate the module again")
        earlier = f"An earlier message with this key {'has' if status == 422 else 'may have'} been accepted"
        return self.error(Refused, reason, status, earlier if isinstance(self.key, GivenKey) and status != 400 else "")

    def _out_of_time(self, trouble: str) -> ClientError:
        reason = f"no answer within {self.deadline.seconds:g} s" + (f" ({trouble})" if trouble else "")
        if isinstance(self.key, GivenKey) or (self.key and self._may_have_arrived):
            return self._unsettled(reason)
        return self.error(Unavailable, reason) if trouble else self.error(Pending, reason, advice="Ask again, or give a longer timeout")

    def _unsettled(self, reason: str) -> ClientError:
        again = f"send it again with key={self.key!r}"
        if self._query:
            causes = "its function is down, fails or does not reply"
            if version := self.headers.get(VERSION_HEADER):
                causes = f"no server has version={version} yet, or {causes}"
            advice = f"The message is committed. Perhaps {causes}. For the answer, {again}"
            return self.error(Pending, reason, advice=advice)
        return self.error(OutcomeUnknown, reason, advice=f"The message may have been accepted: {again}")

    def error(self, cls: type[ClientError], reason: str, status: int | None = None, advice: str = "") -> ClientError:
        return cls(f"{self.subject}: {reason}" + (f". {advice}" if advice else ""), reason, status, self.key)


def _is_committed(got: Response) -> bool:
    return got.status == 202 and "?request=" in got.headers.get("location", "")

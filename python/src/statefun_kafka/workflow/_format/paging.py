"""Stores a journal so that a step writes a few KiB, however long its run is.

The head has the entries that have changed lately. When it is full, they are appended to a log of JSON lines, in which a later line
replaces an earlier one with the same index. The log is cut into pages, each of which is a state.
"""

from collections.abc import Collection, Sequence
from zlib import crc32

import msgspec
from msgspec.structs import replace

from ..._codec.write import to_json
from .._messages import Misfit
from .journal import Entry, Journal, Packed
from .rules import NEWEST_FORMAT

HEAD_BYTES = 4 << 10
TAIL_BYTES = 32 << 10  # the last page grows to this size before it joins the page before it, which is so rewritten seldom
PAGE_BYTES = 512 << 10  # half of Kafka's default max.message.bytes

START = -1  # the index of the line that has the start

_SPARE_LINES = 1000


class _Format(msgspec.Struct):
    format: int


_head = msgspec.json.Decoder(Journal).decode
_lines = msgspec.json.Decoder(Entry).decode_lines


class Damaged(Misfit):
    """The head and the pages of a journal do not belong together."""

    def __init__(self) -> None:
        advice = "import or revert all states of the address together, or end the run with 'workflows cancel --force'"
        super().__init__(f"a part of the journal is missing, or is of another time: {advice}")


def read_head(data: bytes) -> Journal:
    """The head of a journal. One of a newer format is a misfit, so that its run waits for the newer SDK."""
    try:
        head = _head(data)
        format = head.format
    except msgspec.ValidationError:
        format = msgspec.json.decode(data, type=_Format).format
        if 1 <= format <= NEWEST_FORMAT:
            raise
    if not 1 <= format <= NEWEST_FORMAT:
        raise Misfit(f"the journal has the format {format}, and this SDK reads up to {NEWEST_FORMAT}: upgrade the package statefun-kafka")
    return head


def entries_since(head: Journal, pages: Sequence[bytes], size: int = 0, checksum: int = 0) -> dict[int, Entry]:
    """The entries that were written after the log had a size and a checksum, by their index."""
    if list(map(len, pages)) != head.pages:
        raise Damaged
    rest = []
    for page in pages:
        rest.append(page[size:])
        size = max(0, size - len(page))
    log = b"".join(rest)
    if size or crc32(log, checksum) != head.sum:
        raise Damaged
    return {each.index: each for each in (*_lines(log), *head.steps)}


def whole(head: Journal, pages: Sequence[bytes]) -> Journal:
    """The journal with its start and all of its entries."""
    if not head.pages:
        return head
    entries = entries_since(head, pages)
    start = entries.pop(START)
    return replace(head, start=start.result, aside=start.aside, spent=start.spent, steps=[entries[index] for index in range(len(entries))])


def read_journal(data: bytes, pages: Sequence[bytes] = ()) -> Journal:
    """A whole journal, of its head and its pages. Pages beyond those that the head names do not count."""
    head = read_head(data)
    return whole(head, pages[: len(head.pages)])


def write_head(journal: Journal, changed: Collection[int]) -> bytes:
    """The head of a whole journal, of whose entries those in changed are not in its pages as they are now."""
    if not journal.pages:
        return to_json(journal)
    steps = [journal.steps[index] for index in sorted(changed)]
    return to_json(replace(journal, start=Packed(journal.start.type), aside=None, spent=None, steps=steps))


def append(journal: Journal, changed: Collection[int], pages: Sequence[bytes]) -> tuple[Journal, list[bytes]]:
    """The journal and its pages after the changed entries have moved to the log."""
    # Each attempt of a step can leave a line. So the log is written anew when most of its lines are outdated.
    if not journal.pages or journal.lines > 3 * len(journal.steps) + _SPARE_LINES:
        start = Entry("start", result=journal.start, index=START, aside=journal.aside, spent=journal.spent)
        entries, kept, checksum, lines = [start, *journal.steps], [], 0, 0
    else:
        entries, kept, checksum, lines = [journal.steps[index] for index in sorted(changed)], list(pages), journal.sum, journal.lines
    data = b"".join([to_json(each).replace(b"\n", b" ") + b"\n" for each in entries])  # a result can have the layout of its sender
    checksum = crc32(data, checksum)
    if kept and len(kept[-1]) < TAIL_BYTES:
        data = kept.pop() + data
    if kept and len(data) >= TAIL_BYTES and len(kept[-1]) < PAGE_BYTES:
        data = kept.pop() + data
    kept += [data[at : at + PAGE_BYTES] for at in range(0, len(data), PAGE_BYTES)]
    return replace(journal, pages=list(map(len, kept)), sum=checksum, lines=lines + len(entries)), kept

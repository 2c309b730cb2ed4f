"""The structured texts in journals and messages: tags, names of steps, and paths of branches."""

import re
from collections.abc import Container, Iterator
from typing import Self

import msgspec

FINALLY, EXCEPT = "finally ", "except "  # the block in which the code stands, in a path or a key

_LEVEL = re.compile(rf"((?:{FINALLY}|{EXCEPT})?\d+)\.\d+ ")
_HANDLER = re.compile(rf"(?:\d+\.\d+ )*(?:{FINALLY}|{EXCEPT})")
_ID_OR_NUMBER = re.compile(r'(?:(?<=call )|(?<=send ))([^/ ]+/[^/ ]+)/[^"]*?(?= \w+(?: #\d+)?(?:"|$))| #\d+')


class Tag(msgspec.Struct, frozen=True, gc=False):
    """How a reply, an answer or a timer names its step. Epoch and round keep a late one from matching."""

    run: str
    index: int
    epoch: int = 0
    round: int = 0

    def text(self) -> str:
        return f"{self.run}.{self.index}.{self.epoch}.{self.round}" if self.epoch or self.round else f"{self.run}.{self.index}"

    @classmethod
    def parse(cls, text: str) -> Self | None:
        parts = text.split(".")
        if len(parts) == 2 and parts[1].isdecimal():
            return cls(parts[0], int(parts[1]))
        return cls(parts[0], *map(int, parts[1:])) if len(parts) == 4 and all(map(str.isdecimal, parts[1:])) else None


class StepName(msgspec.Struct, frozen=True, gc=False):
    """What a step does, such as "call shop/card/7 Charge". In the journal, a repeated name is numbered."""

    kind: str  # the method of Workflow, or "cancel"
    target: str = ""  # an address, a step function, a service, a topic, or the classes of a signal
    detail: str = ""  # the class of a message, the path of a request, or the key of a record

    def text(self) -> str:
        return f"{self.kind} {self.target} {self.detail}" if self.detail else f"{self.kind} {self.target}" if self.target else self.kind

    @classmethod
    def parse(cls, text: str) -> Self:
        kind, _, rest = re.sub(r" #\d+$", "", text).partition(" ")
        if kind in ("call", "send"):  # the id in an address can have spaces
            return cls(kind, *rest.rsplit(" ", 1))
        return cls(kind, *rest.split(" ", 1)) if kind in ("request", "publish") else cls(kind, rest)


def handler_of(key: str) -> str:
    """An Entry.key up to its first block, such as "2.1 except ". It is empty if the key has no block."""
    return found[0] if (found := _HANDLER.match(key)) else ""


def numbered(first: str, used: Container[str], last: dict[str, int]) -> str:
    """The name with the lowest number that is not used, such as "sleep #2". Last remembers where to search on."""
    name = first
    while name in used:
        number = last[first] = last.get(first, 1) + 1
        name = f"{first} #{number}"
    return name


def without_ids(text: str) -> str:
    """Drops ids and numbers from the names of steps in a text, so that similar runs can be counted together."""
    return _ID_OR_NUMBER.sub(r"\1", text)


class BranchPath(str):
    """Where a branch is: "2.1 except 1.3 " is branch 3 of the first gather in an except of branch 1 of the second gather."""

    __slots__ = ()

    def child(self, block: str, gather: int, branch: int) -> Self:
        return type(self)(f"{self}{block}{gather}.{branch} ")

    @classmethod
    def parse(cls, key: str) -> Self:
        """The path with which an Entry.key begins. That of the root branch is empty."""
        *_, (path, _) = cls(key).levels()
        return cls(path)

    def levels(self) -> Iterator[tuple[str, str]]:
        """The branches from the root to this one, each with the gather that leads on. The last branch has none."""
        at = 0
        while level := _LEVEL.match(self, at):
            yield self[:at], level[1]
            at = level.end()
        yield self[:at], ""

    def is_beside(self, other: Self) -> bool:
        """Whether the two are within different branches of the same gather."""
        for (branch, gather), (other_branch, other_gather) in zip(self.levels(), other.levels(), strict=False):
            if branch != other_branch or gather != other_gather:
                return branch != other_branch
        return False

    def is_within(self, other: Self) -> bool:
        return self.startswith(other)

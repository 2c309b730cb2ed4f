"""Ends a branch that goes on although a second Cancel was raised in it, most often because a loop catches the failure of a clean-up.

Each further step raises Cancelled, so that the except blocks further out can undo their work.
"""

from __future__ import annotations

from types import FrameType

_Place = tuple[tuple[int, int], ...]


class Overruled(BaseException):
    """Leaves a loop that catches each Cancelled. At the end of the branch, it becomes one."""


class Insisting:
    """Where a branch has been since its second Cancel."""

    def __init__(self) -> None:
        self._refused: set[_Place] = set()
        self._cleaned: dict[_Place, int] = {}  # after how many refusals

    def refuse(self, frames: list[FrameType], cancelled: BaseException) -> BaseException:
        """What a step raises that is no clean-up."""
        if (place := _place_of(frames)) in self._refused:
            return Overruled("it was cancelled twice, and was ended because its code caught each Cancelled")
        self._refused.add(place)
        return cancelled

    def repeats(self, frames: list[FrameType]) -> bool:
        """Whether a clean-up has been here before the last refusal. It must not make its refund again, or fail again."""
        return self._cleaned.setdefault(_place_of(frames), len(self._refused)) < len(self._refused)


def _place_of(frames: list[FrameType]) -> _Place:
    return tuple((id(each.f_code), each.f_lineno) for each in frames)

"""With a seed, the kit gives the records of a backlog by time to their address in wide calls, as a worker does."""

from __future__ import annotations

from datetime import datetime
from itertools import pairwise, takewhile

from .._app.messages import Address, milliseconds
from .._wire.protobuf import read_address
from ._answer import Answer, read_answer, read_lengths, write_call
from ._maps import Rounds
from ._queues import head_of
from ._refusals import check_answer, check_answer_size, request_in
from ._worker import Unread, Worker

WIDEST = 8


class WideCalls(Worker):
    """The part of TestKit that makes wide calls. It keeps those of a function with maps or expiring state narrow."""

    def _call_wide(self, backlog: list[Unread], next_timer: datetime | None) -> int:
        """Returns how many records the function has taken, and moves the clock to the last of them."""
        target = backlog[0].way.target
        head = head_of(target)
        bound, specs = self._app._functions.get(head), self._specs.get(head)
        if (
            not self._queues.has_seed
            or bound is None
            or not bound.offer
            or bound.batch
            or bound.maps
            or self._waits.is_active
            or self._workers_are_down
        ):
            return 0
        batch = list(takewhile(lambda each: each.way == backlog[0].way and (next_timer is None or each.time < next_timer), backlog))
        if len(batch) < 2 or batch[0].way.sender or specs is None or any(expiration.mode for _, expiration in specs.values()):
            return 0
        try:
            parts = self._answers(target, batch)
        except Exception:  # As in a worker, it has no effect, and the records get narrow calls.
            return 0
        self._calls[head] += bool(parts)
        for each, part in zip(batch, parts, strict=False):
            self.now = max(self.now, each.time)
            self._order_warnings.note_record(Address(*read_address(target)), each.time)
            self._apply(target, specs, part)
        return len(parts)

    def _answers(self, target: bytes, batch: list[Unread]) -> list[Answer]:
        """The effects of each record that was taken. The changes of the state are among those of the last one."""
        states, times = self._sent_states(target, Rounds(), len(batch)), [milliseconds(each.time) for each in batch]
        body = write_call(target, states, [(b"", each.value) for each in batch], times)
        data = self._run(body)
        whole = read_answer(data)
        if whole.missing or (self._repeat and read_answer(self._run(body)) != whole):
            return []
        if any(request_in(self._deployment, *each) for each in whole.outputs):  # Later records may have to wait for the answer.
            return []
        check_answer_size(self._deployment, data, len(batch))
        check_answer(self._deployment, self._names, self._app.services, target, whole)
        self._timers(target, whole)  # It refuses a token that is in use.
        parts = [
            Answer({}, {}, whole.messages[start[0] : end[0]], whole.delayed[start[1] : end[1]], whole.outputs[start[2] : end[2]])
            for start, end in pairwise([(0, 0, 0), *read_lengths(data)])
        ]
        parts[-1].states.update(whole.states)
        return parts

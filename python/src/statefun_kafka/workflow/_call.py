"""Handles the messages of one call of a workflow's address: starts, replies, signals, timers and questions."""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import msgspec

from .._app.context import Context, Effects
from .._app.log import log
from .._app.messages import CALL, FIRED, LAST_DATE, REPLY_TO, WAITING, Address, Answer, MessageInfo
from .._app.types import Value
from .._codec.invalid import InvalidMessage, WrongType
from .._codec.write import to_json
from .._serve.calls import failures
from .._wire.protobuf import Message, Stored, answer, read_address
from . import _inbox, _journal, _late
from ._journal import FORMAT, NO_JSON, Caller, Ended, Inbox, Journal, Packed, Wake, digest
from ._messages import Cancel, Cancelled, Done, Failure, Result, Status
from ._run import Run, key_of
from ._states import States
from ._tasks import Step
from ._values import pack, start_digests, wire

if TYPE_CHECKING:
    from ._definition import Definition

_WEB = "statefun.http/"
_FAILURE = "statefun.workflow/Failure"
_WAKE = "statefun.workflow/Wake"
_ROUND = timedelta(seconds=5)
_LONGEST_REASON = 10_000
_MOST_RUNS = 10_000  # that begin for one message


class Call:
    """One call. Its attributes key, at and caller are those of the message at hand."""

    def __init__(self, definition: Definition, id: str, stored: dict[bytes, Stored | None]) -> None:
        self.definition, self.id = definition, id
        self.namespace = definition.app.namespace
        self.effects = Effects(definition, stored)
        self.states = States(definition.states, stored)
        self.key, self.at = "", 0
        self.caller: Caller | None = None
        self._run: Run | None = None
        self._probe: _late.Probe | None = None  # if the message at hand is one
        self._by_arrival = False  # no signal waits for a probe

    def answer(self, messages: list[Message]) -> bytes:
        """The answer of the call."""
        try:
            for message in messages:
                self._take(message)
                self._past_start(self._go_on)
            self._note()
            return answer(self.states.changes(self._is_busy()), self.effects.messages, self.effects.delayed, self.effects.outputs)
        finally:
            self._close()

    def _resumed(self, journal: Journal) -> Run:
        """The run, which is replayed only if a message needs its code. So a misfit can still be asked, and ended by force."""
        if self._run is None:
            self._run = self.definition.resume(self.id, journal)
            self._run.effects = self.effects
        return self._run

    def _close(self) -> None:
        if self._run is not None:
            self._run.tasks.close()
            self._run = None

    @staticmethod
    def _past_start(work: Callable[[], None]) -> None:
        """Only the start can be invalid. Later, InvalidMessage would make a dead letter of whatever message has woken the run."""
        try:
            work()
        except InvalidMessage as error:
            raise RuntimeError(f"a workflow raises InvalidMessage only before its first await: raise Failed ({error})") from error

    def _take(self, message: Message) -> None:
        info, typename = MessageInfo(self.definition.name, message[3]), message[1].decode()
        id, moment = info._find_id(), info._moment()  # a message of an operator has neither
        self.at = int(moment) if moment else time.time_ns() // 1_000_000
        if self.at > LAST_DATE:
            raise InvalidMessage(f"the timestamp {self.at} is after the year 9999: a record's timestamp is in milliseconds")
        self.key = id or f"{self.definition.address(self.id)}/{time.time_ns()}"
        sender = Address(*read_address(message[0])) if message[0] else None
        waiting = info._reserved(WAITING) or ""
        if waiting and not (sender and waiting.endswith(digest("/".join(sender).encode()))):  # a function has forwarded the header
            waiting = ""
        self.caller = sender and Caller(*sender, self.key, info._reserved(CALL) or "", waiting)
        self._probe = None
        if typename == _WAKE and sender == (self.definition.name, self.id) and (timer := info._reserved(REPLY_TO)):
            self._take_probe(_late.Probe(timer, _late.overdue(info._reserved(FIRED))))
            return
        if sender and not waiting and not sender.function.startswith(_WEB) and self._reply(sender, info, typename, message[2]):
            return
        self._handle(self.definition.decode(message), message, info)

    def _asker(self) -> Caller | None:
        """The caller, if it waits for a reply to a start or a signal. A plain function would fail over a reply that it does not take."""
        return self.caller if self.caller and (self.caller.waiting or self.caller.function.startswith(_WEB)) else None

    def _handle(self, value: Any, message: Message, info: MessageInfo) -> None:
        states, asker = self.states, self._asker()
        if isinstance(value, Wake | Answer):
            if asker:
                raise WrongType(f"only the worker sends a {message[1].decode()}")
            self._wake(value, info)
        elif isinstance(value, Status):
            self._note()
            self._tell(self.caller, Packed("statefun.workflow/Status", msgspec.Raw(states.status_json())))
        elif isinstance(value, Result):
            self._join(self.caller)
        elif isinstance(value, Cancel):
            self._cancel(value, asker)
        elif (packed := pack(value, self.namespace, message[2])).size() > _journal.MESSAGE_BYTES:
            self._refuse(f"a start or a signal may have {_journal.MESSAGE_BYTES} bytes: send where its data can be found", 413)
        else:
            self._make_room(packed)
            self._start_or_signal(value, packed, message, info)

    def _start_or_signal(self, value: Any, packed: Packed, message: Message, info: MessageInfo) -> None:
        states, asker = self.states, self._asker()
        if _inbox.is_full(states.inbox, packed.type) and (asker or self.caller is None):  # that of a plain function would be lost
            self._refuse("too many signals and starts wait for this run: send it again later", 429)
        elif packed.type in self.definition.starts:
            self._start(packed, start_digests(value, packed, message[2]), asker)
        elif states.ended and not self.definition.queue:
            states.ended.unread += 1
            self._fail(asker, "the run has ended", 409)
        else:
            source = digest(message[0] or f"{info.topic}/{info.partition}".encode())
            self._keep(msgspec.structs.replace(packed, at=self.at, source=source))
            self._tell(asker, None)

    def _refuse(self, reason: str, status: int) -> None:
        """A record becomes a dead letter. A message of a function would hold up the run if it was called invalid."""
        if self.caller is None:
            raise InvalidMessage(reason)
        if self._asker() is None:
            self._warn(f"a message of {self.caller.function}: {reason}")
        self._fail(self._asker(), reason, status)

    def _warn(self, what: str) -> None:
        if failures.is_new(f"messages of {self.definition.name}", what, time.monotonic()):
            log.warning("%s/%r ignores %s (repeats are hidden for up to a minute)", self.definition.name, self.id, what)

    def _open_step(self, name: Any) -> Step[Any] | None:
        """The step that a reply, an answer or a timer names, if it is of this run and has no result yet."""
        journal = self.states.journal
        run, _, index = str(name).partition(".")
        if journal is None or run != journal.run or not index.isdecimal() or int(index) >= len(journal.steps):
            return None
        entry = journal.steps[int(index)]
        return None if entry.done or entry.left else self._resumed(journal).steps.get(entry.name)

    def _finish(self, step: Step[Any], result: Packed | None) -> None:
        assert self.states.journal is not None
        run = self._resumed(self.states.journal)
        if run.races_with_signal(step):
            self._give_up_probe()
        if self._run is run:  # else a signal has ended it
            self._past_start(lambda: run.finish(step, self.at, result))

    def _reply(self, sender: Address, info: MessageInfo, typename: str, data: bytes) -> bool:
        """Takes the message of a function as a reply, if it is one. A reply that nobody waits for is dropped."""
        named, journal, step = info._reserved(REPLY_TO), self.states.journal, None
        if named is not None:
            step = self._open_step(named)
        elif info._reserved(CALL):
            pass  # a workflow has sent it as a step, and names the call in its reply
        elif journal and any(not each.done and each.name.startswith(f"call {sender.function}/") for each in journal.steps):
            calls = (each for each in self._resumed(journal).steps.values() if each._to == sender and not each._done)
            step = next((each for each in calls if each._kinds and (typename in each._kinds.readers or each._kinds.takes_values)), None)
        kinds = step._kinds if step is not None and step._to else None
        if step is not None and kinds and (typename in kinds.readers or kinds.takes_values):
            self._finish(step, pack(kinds.read(typename, data), self.namespace, data))
            return True
        if typename in self.definition.signals or (named is None and typename.encode() in self.definition.takes):
            return False
        if kinds:
            raise WrongType(f"{sender.function} has replied with a {typename}, and wf.call takes {kinds.label}: name that class too")
        if named is None:
            self._warn(f"a {typename} of {sender.function}, which is no signal, and for which no call waits")
        return True

    def _wake(self, value: Wake | Answer, info: MessageInfo) -> None:
        states = self.states
        if isinstance(value, Answer):
            if (step := self._open_step(value.tag)) is not None:
                self._finish(step, pack(msgspec.structs.replace(value, tag=None), self.namespace))
        elif value.signal is None:
            self._past_start(lambda: self._end_timer(value.step, _late.overdue(info._reserved(FIRED))))
        elif states.inbox and states.inbox.id == value.inbox:  # else its run has ended, or the inbox has expired
            self._keep(value.signal, value.number)

    def _end_timer(self, name: str, overdue: range) -> None:
        """Ends a timer, after the run has got the signals that were written in time, and the earlier dates."""
        at, inbox = self.at, self.states.inbox
        while (step := self._open_step(name)) is not None and (run := self._run) and not run.root.end._done:
            if inbox:
                inbox.probing = False  # that probe may be lost, and an older SDK ignores one that names an ended timer
            earlier = _late.earlier_date(run, overdue.start)
            late = range(earlier.due, overdue.stop) if earlier else overdue
            if inbox and (signal := _late.next_in_time(inbox, run.receivers(), late)):
                self._hand_out(run, inbox, signal)
            elif earlier:
                self.at = earlier.due
                self._context("").cancel(key_of(run.journal, earlier.name))
                run.finish(run.steps[earlier.name], self.at)
            else:
                self.at = at
                run.finish(step, at)

    def _take_probe(self, probe: _late.Probe) -> None:
        if self.states.inbox:
            self.states.inbox.probing, self._probe = False, probe
            if self.states.journal:
                self._resumed(self.states.journal)

    def _give_up_probe(self) -> None:
        """Hands out the signals that wait for a probe, in the order of their arrival."""
        if self.states.inbox and self.states.inbox.probing and self.states.journal:
            self._resumed(self.states.journal)
            at, self._by_arrival = self.at, True
            self._past_start(self._go_on)
            self.at, self._by_arrival = at, False

    def _make_room(self, packed: Packed) -> None:
        """The signals that wait for a probe must not make others go round, where timers overtake them, or become dead letters."""
        if (inbox := self.states.inbox) and inbox.probing and not _inbox.fits(inbox, packed):
            self._warn(f"the times of signals, because more than {_journal.INBOX_BYTES} bytes of them wait: late ones count as in time")
            self._give_up_probe()

    def _send_probe(self, inbox: Inbox, timer: str) -> None:
        """The probe names the timer as a reply would. An older SDK drops such a reply, and then hands out the signals that wait.

        The probe has a token because the timers have one: a worker lets delayed messages with a token wait longer than others.
        """
        if not inbox.probing:
            inbox.probing = True
            ctx, token = self._context(f"{self.key}/probe"), f"wf-probe-{self.definition.address(self.id)}"
            ctx.cancel(token)
            ctx.send(self.definition.name, self.id, Wake(), after=timedelta(), token=token, headers={REPLY_TO: timer})

    def _cancel(self, cancel: Cancel, asker: Caller | None) -> None:
        if not cancel.force:
            self._give_up_probe()
        journal = self.states.journal
        if journal is None:
            self._fail(asker, "the run has ended" if self.states.ended else "there is no such run", 409 if self.states.ended else 404)
        elif cancel.force and asker and asker.function.startswith(_WEB):
            self._fail(asker, "a web client cannot end a run by force, because nothing would be undone", 403)
        else:
            if cancel.force:
                self._end(journal, "cancelled", "it was ended by force")
            else:
                self._past_start(lambda: self._resumed(journal).cancel(self.at))
            self._tell(asker, None)

    def _start(self, start: Packed, asked: str, asker: Caller | None) -> None:
        states = self.states
        start.run, start.caller = digest(f"{self.definition.name}/{self.id} {self.key}".encode(), 12), asker
        before = states.journal or states.ended
        if self.definition.queue and self._is_busy():
            if not self._is_deadlock(asker):
                self._keep(msgspec.structs.replace(start, at=self.at))
        elif before is None or self.definition.queue:
            self._begin(start, asked)
        elif set(before.asked.split()) & set(asked.split()):
            self._join(asker)
        else:
            self._refuse("the run of this id was started with another message", 409)

    def _is_busy(self) -> bool:
        """Whether there is a run, or a start that waits for its turn."""
        return self.states.journal is not None or not self.definition.starts.isdisjoint(_inbox.going_round(self.states.inbox))

    def _begin(self, start: Packed, asked: str, before: Journal | None = None) -> None:
        journal = Journal(FORMAT, start.run, self.at, asked, Packed(start.type, start.value, start.data))
        if before:
            journal.waiting, journal.callers = before.waiting, before.callers
        elif start.caller:
            journal.waiting, journal.callers = start.caller.waiting, [start.caller]
        self.states.journal, self.states.ended = journal, None
        self._run = self.definition.new_run(self.id, journal, self.effects)

    def _is_deadlock(self, caller: Caller | None) -> bool:
        found = caller is not None and self.definition.address(self.id) in caller.waiting
        if found:
            self._fail(caller, f"deadlock: {self.definition.name}/{self.id} would wait for itself", 409)
        return found

    def _join(self, caller: Caller | None) -> None:
        """Gives the caller the result, now or at the end."""
        journal, ended = self.states.journal, self.states.ended
        if ended:
            self._tell(caller, ended.result, 200 if ended.state == "done" else 422)
        elif journal is None:
            self._fail(caller, "there is no such run, or its result is no longer kept", 404)
        elif caller and not self._is_deadlock(caller):
            journal.callers.append(caller)
            while (count := len(journal.callers)) > _journal.CALLERS or (
                count > 1 and len(to_json(journal.callers)) > _journal.CALLERS_BYTES
            ):
                # A web client that has asked long ago has most likely gone.
                oldest = next((at for at, each in enumerate(journal.callers) if at and each.function.startswith(_WEB)), -1)
                self._fail(journal.callers.pop(oldest), "too many wait for the result: ask again later", 429)

    def _keep(self, signal: Packed, number: int = 0) -> None:
        states = self.states
        inbox = states.inbox = states.inbox or Inbox(digest(self.key.encode()))
        awaited = self._resumed(states.journal).receivers() if states.journal else self.definition.starts
        if wake := _inbox.put(inbox, signal, number, signal.type in awaited):
            self._context(self.key).send(self.definition.name, self.id, wake, after=_ROUND)

    def _go_on(self) -> None:
        """Hands out signals, and ends and begins runs, until there is nothing to do."""
        for _ in range(_MOST_RUNS):
            run = self._run
            while run and not run.root.end._done and self._receive(run):
                pass
            if run and run.root.end._done:
                self._conclude(run)
            elif start := self._next_start():
                self._begin_queued(start)
            else:
                return
        raise RecursionError(f"{self.definition.name} restarts for ever, and never waits")

    def _next_start(self) -> Packed | None:
        """Takes the start out of the inbox whose turn has come."""
        inbox = self.states.inbox
        if inbox and self.states.journal is None and self.definition.queue and (start := _inbox.oldest(inbox, self.definition.starts)):
            self.at = max(self.at, start.at)  # in a backlog, the run before may have ended before this start was written
            return _inbox.remove(inbox, start)
        return None

    def _begin_queued(self, start: Packed) -> None:
        """The message of a start that has waited is gone. So if the code calls it invalid, its run fails, and has no effect."""
        effects = self.effects.messages, self.effects.delayed, self.effects.outputs
        before = [len(each) for each in effects]
        try:
            self._begin(start, "")
        except InvalidMessage as error:
            for each, length in zip(effects, before, strict=True):
                del each[length:]
            assert self.states.journal is not None
            self.states.journal.steps.clear()
            self._warn(f"an invalid start: {error}")
            self._end(self.states.journal, "failed", str(error))

    def _receive(self, run: Run) -> bool:
        """Gives the run its next signal, unless that may have overtaken a timer."""
        inbox = self.states.inbox
        if not inbox:
            return False
        signal = _inbox.oldest(inbox, run.receivers())
        if signal is None:
            return False
        if not self._by_arrival and (timer := _late.passed_timer(run, signal, self._probe)) is not None:
            self._send_probe(inbox, f"{run.journal.run}.{timer}")
            return False
        self._hand_out(run, inbox, signal)
        return True

    def _hand_out(self, run: Run, inbox: Inbox, signal: Packed) -> None:
        if signal.at:  # which an older SDK has not noted
            self.at = max(signal.at, run.now)
        run.finish(run.receivers()[signal.type], self.at, _inbox.remove(inbox, signal))

    def _conclude(self, run: Run) -> None:
        journal, value, error = run.journal, run.root.end._value, run.root.end._error
        if error is not None:
            self._end(journal, "cancelled" if isinstance(error, Cancelled) else "failed", str(error))
        elif run.restart is None:
            self._end(journal, "done", value)
        elif value is not run.restart:
            raise TypeError(f"{run.version.place}: the workflow has to return what wf.restart gives: write return wf.restart(…)")
        elif run.tasks.cancelled and Cancelled not in run.root.had:  # the new journal would not know of it
            self._end(journal, "cancelled", "it was cancelled")
        else:
            self._stop(journal)
            run.restart.run = digest(journal.run.encode(), 12)
            self._begin(run.restart, journal.asked, journal)

    def _stop(self, journal: Journal) -> None:
        self._close()
        for entry in journal.steps:
            if entry.due and not entry.done and not entry.left:
                self._context("").cancel(key_of(journal, entry.name))

    def _end(self, journal: Journal, how: str, value: Any) -> None:
        """The value is the result of a run that is done, and else the reason."""
        states, run = self.states, self._run
        if how != "done":
            value = Failure(value[:_LONGEST_REASON].encode(errors="backslashreplace").decode())
        result = None if value is None else pack(value, self.namespace).limited(f"the result of {self.definition.name}")
        at = max(self.at, run.now) if run else self.at  # a reply has the time of its cause, which can lie before a later signal
        states.ended = Ended(how, at, journal.asked, result, shown=run.shown_json() if run else NO_JSON)
        self._stop(journal)
        if states.inbox and not self.definition.queue:
            states.ended.unread, states.inbox = states.inbox.count(), None
        states.journal = states.status = None
        for caller in journal.callers:
            self._join(caller)

    def _context(self, key: str) -> Context[Any]:
        return self.definition.context(self.id, self.effects, key, self.at)

    def _fail(self, caller: Caller | None, reason: str, status: int) -> None:
        self._tell(caller, pack(Failure(reason), self.namespace), status)

    def _tell(self, caller: Caller | None, result: Packed | None, status: int = 200) -> None:
        """Replies. The status is for web clients."""
        if caller is None:
            return
        reply: Any = Done() if result is None else Value(result.type, wire(result))
        if caller.function.startswith(_WEB) and (result is None or result.type == _FAILURE):
            reply = Answer(status=status, json=result.value) if result else Answer(status=204)
        self._context(caller.message).send(caller.function, caller.id, reply, headers={REPLY_TO: caller.call} if caller.call else None)

    def _note(self) -> None:
        """Writes down where the run stands."""
        if self._run is not None:
            self.states.status = to_json(self._run.status(self.states.inbox.count() if self.states.inbox else 0))

"""Takes signals into the inbox, and hands them to the run in their order with its timers, which probes.py explains."""

from collections.abc import Container
from datetime import timedelta

from ..._app.messages import MILLISECOND, REPLY_TO
from ..._codec.write import to_json
from .._format import limits
from .._format.journal import CANCEL, Inbox, Journal, Packed, Wake, digest
from .._format.keys import key_of
from .._format.names import Tag
from .._replay.run import Run
from . import inboxes, life_cycle, probes, untaken
from .call import Call, past_start

_DELAY = timedelta(seconds=5)
_LONGEST_DELAY = timedelta(minutes=10)  # while the run is failed
_MOST_FOR_RETRY = 100  # signals, each of which writes the history anew
_MOST_RUNS = 10_000  # that begin for one message


def keep(call: Call, signal: Packed, number: int | None = None) -> None:
    """Puts a signal or a start into the inbox, or into the overflow if there is no room."""
    inbox = call.states.inbox = call.states.inbox or Inbox(digest(call.key.encode()))
    if wake := inboxes.put(inbox, signal, number, signal.type in _awaited(call)):
        _send_overflow(call, wake)


def _awaited(call: Call) -> Container[str]:
    return call.resumed(call.states.journal).receivers() if call.states.journal else call.definition.starts


def _send_overflow(call: Call, wake: Wake, after: timedelta = _DELAY) -> None:
    call.context(call.key).send(call.definition.name, call.id, wake, after=after)


def come_back(call: Call, wake: Wake, signal: Packed) -> None:
    """Takes a signal that returns from the overflow. While its run is failed, it is delayed again, ever longer.

    The worker returns the signals of an expired state in the same way, with the name of that state.
    """
    if wake.inbox == "early":
        untaken.give_up_signals(call, [signal], "no run has begun while the signal was kept")
    elif (inbox := call.states.inbox) and wake.inbox in (inbox.id, inbox.former):
        keep(call, signal, wake.number if wake.inbox == inbox.id else None)
    elif (head := call.states.head_of_history()) and head.end and head.round and wake.inbox in (head.round.id, head.round.former):
        _send_overflow(call, wake, min(max(_DELAY, (call.at - head.end.at) // 10 * MILLISECOND), _LONGEST_DELAY))
    else:
        untaken.give_up_signals(call, [signal], untaken.ENDED)


def restore(call: Call, history: Journal, received: list[Packed]) -> None:
    """Gives a retried run its signals in their order: the received ones, the inbox, the overflow, and those after its end."""
    states, first, last = call.states, received + history.unread[: history.ahead], history.unread[history.ahead :]
    last += [each for each in inboxes.take_all(states.inbox) if each not in last and each.type != CANCEL]  # one may be in both places
    if history.round:
        history.round.former = states.inbox.id if states.inbox else history.round.former
        _send_overflow(call, Wake(inbox=history.round.id, number=history.epoch + 1), 2 * _LONGEST_DELAY)
    else:
        first, last = first + last, []
    inbox = states.inbox = history.round or states.inbox or (Inbox(digest(call.key.encode())) if first else None)
    for wake in inboxes.put_first(inbox, first, _awaited(call)) if inbox else ():
        _send_overflow(call, wake)
    for signal in last:
        keep(call, signal)


def check_overflow(call: Call, wake: Wake) -> None:
    """By now, all that overflowed before a retry has come. If an import has lost it, later signals must not wait behind it for ever."""
    inbox, journal = call.states.inbox, call.states.journal
    if inbox and journal and inbox.unheard and (wake.inbox, wake.number) == (inbox.id, journal.epoch):
        give_up_probe(call)
        forget_overflow(call)


def forget_overflow(call: Call) -> None:
    if call.states.inbox and (count := inboxes.forget_overflow(call.states.inbox)):
        call.warn(f"{count} signals and starts that had found no room, and may be lost")


def keep_for_retry(call: Call, signal: Packed) -> bool:
    """Adds a signal to the history of a failed run, if it can. Its sender knows of no failure, and a retried run would wait for ever."""
    head = call.states.head_of_history()
    if head is None or head.end is None or head.end.state != "failed":
        return False
    unread = [*head.unread, signal]
    if len(unread) - head.ahead > _MOST_FOR_RETRY or len(to_json(unread[head.ahead :])) > limits.INBOX_BYTES:
        return False
    call.states.amend_history(unread=unread)
    return True


def go_on(call: Call) -> None:
    """Hands out signals, and ends and begins runs, until there is nothing to do."""
    has_run = call.states.journal is not None  # which force can end
    for _ in range(_MOST_RUNS):
        run = call.run
        while run and (run.reuse.pending or run.attempts.newly_stopped or call.states.inbox) and not run.has_ended():
            if run.reuse.pending:
                index, old = run.reuse.next_result()
                if index in run.open:  # a full journal can have taken the step back
                    run.finish(run.open[index], max(old.at, run.recorder.now), old.result)
            elif run.attempts.newly_stopped:
                if stopped := run.attempts.end_stopped():
                    run.finish(stopped[0], call.at, stopped[1])
            elif not (call.states.inbox and _receive(call, run, call.states.inbox)):
                break
        if run and run.attempts.released:
            run.attempts.request_released()
        if run and run.has_ended():
            life_cycle.conclude(call, run)
        elif call.definition.queue and (start := life_cycle.next_start(call)):
            life_cycle.begin_or_fail(call, life_cycle.new_journal(call, start, ""), can_wait=has_run)
        else:
            return
    raise RecursionError(f"{call.definition.name} restarts for ever, and never waits")


def _receive(call: Call, run: Run, inbox: Inbox) -> bool:
    """Gives the run its next signal, unless that may have overtaken a timer."""
    if (signal := inboxes.oldest(inbox, run.receivers())) is None:
        return False
    if not call.by_arrival and (timer := probes.passed_timer(run, signal, call.probe)) is not None:
        _send_probe(call, inbox, Tag(run.recorder.journal.run, timer))
        return False
    _hand_out(call, run, inbox, signal)
    return True


def _hand_out(call: Call, run: Run, inbox: Inbox, signal: Packed) -> None:
    if signal.at:  # which a stored signal may lack
        call.at = max(signal.at, run.recorder.now)
    run.finish(run.receivers()[signal.type], call.at, inboxes.remove(inbox, signal))


def end_timer(call: Call, tag: str, overdue: range) -> None:
    """Ends a timer, after the run has got the signals that were written in time, and the earlier dates."""
    at, inbox = call.at, call.states.inbox
    while (step := call.open_step(tag)) is not None and (run := call.run) and not run.has_ended():
        if inbox:
            inbox.probing = False  # that probe may be lost
        earlier = probes.earlier_date(run, overdue.start)
        late = range(earlier.due, overdue.stop) if earlier else overdue
        if inbox and (signal := probes.next_in_time(inbox, run.receivers(), late)):
            _hand_out(call, run, inbox, signal)
        elif earlier:
            call.at = earlier.due
            call.context("").cancel(key_of(run.recorder.journal, earlier))
            run.finish(run.steps[earlier.name], call.at)
        else:
            call.at = at
            run.finish(step, at)


def take_probe(call: Call, probe: probes.Probe) -> None:
    """Notes a probe that has come back, so that the signals which waited for it can be handed out."""
    if call.states.inbox:
        call.states.inbox.probing, call.probe = False, probe
        if call.states.journal:
            call.resumed(call.states.journal)


def give_up_probe(call: Call) -> None:
    """Hands out the signals that wait for a probe, in the order of their arrival."""
    if call.states.inbox and call.states.inbox.probing and call.states.journal:
        call.resumed(call.states.journal)
        at, call.by_arrival = call.at, True
        past_start(lambda: go_on(call))
        call.at, call.by_arrival = at, False


def make_room(call: Call, packed: Packed) -> None:
    """The signals that wait for a probe must not make others overflow, where timers overtake them, or become dead letters."""
    if (inbox := call.states.inbox) and inbox.probing and not inboxes.fits(inbox, packed):
        call.warn(f"the times of signals, because more than {limits.INBOX_BYTES} bytes of them wait: late ones count as in time")
        give_up_probe(call)


def _send_probe(call: Call, inbox: Inbox, timer: Tag) -> None:
    """The probe names the timer as a reply would. Stored probes have that form.

    The probe has a token because the timers have one: a worker lets delayed messages with a token wait longer than others.
    """
    if not inbox.probing:
        inbox.probing = True
        ctx, token = call.context(f"{call.key}/probe"), f"wf-probe-{call.definition.address(call.id)}"
        ctx.cancel(token)
        ctx.send(call.definition.name, call.id, Wake(), after=timedelta(), token=token, headers={REPLY_TO: timer.text()})

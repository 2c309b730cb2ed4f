"""Records the stories that have no file yet, with released packages. README.md has the command."""

import json
import sys
from bisect import bisect_left
from functools import partial
from hashlib import blake2b
from pathlib import Path

from . import remote, story
from .messages import failure, message, report, stamped, success, tag_of
from .story import FORMAT_3, NUMBERED, REFERENCE, SPENT, Call, Line, Server
from .workflows import app_of

FORMAT_1 = "0.4.0"
WEB = "statefun.http/request-1/a"
PARENT = "other/flow/parent"
START, CANCEL, RETRY = message("story/Start"), message("Cancel"), message("Retry")


class Recorder:
    """Plays the worker for one address."""

    def __init__(self, servers: dict[str, Server], release: str, reference: str) -> None:
        self.servers, self.release, self.reference = servers, release, reference
        self.calls: list[Call] = []
        self.states: story.States = {}
        self.effects: list[Line] = []
        self.now = 1_000_000

    def _ask(self, release: str, comment: str, *messages: Line) -> Call:
        batch = [stamped(each, f"m{len(self.calls)}.{at}", self.now) for at, each in enumerate(messages)]
        return Call(release, True, comment, batch, story.ask(self.servers[release], self.states, batch))

    def call(self, comment: str, *messages: Line) -> None:
        """Records a call. If an older release answers differently, the answer of the reference comes first, as an aborted call."""
        self.now += 1000
        reference, own = (self._ask(release, comment, *messages) for release in (self.reference, self.release))
        self.calls += [reference] if own.answer == reference.answer else [reference, own]
        self.calls[-1].aborted = False
        self.states = story.after(self.states, own.answer)
        self.effects += [each for each in own.answer if each.words[0] in ("send", "timer", "egress")]

    def sent(self, what: str) -> Line:
        """The latest effect of this kind, to this id, or with this text."""
        return next(e for e in reversed(self.effects) if what in (e.words[0], e.words[1].split("/")[-1]) or f'"{what}' in e.text)

    def succeed(self, *names: str) -> None:
        self.call(f"Success of: {', '.join(names)}.", *(success(self.sent(each)) for each in names))

    def fail(self, name: str) -> None:
        self.call(f"Failure of: {name}.", failure(self.sent(name)))

    def find_limit(self, name: str, sign: str, comment: str) -> Line:
        """Records the longest reply whose answer lacks the sign, as an aborted call. It returns a reply with one more byte."""

        def reply(size: int) -> Line:
            return success(self.sent(name))._replace(text=f'{{"text":"<{size} x>"}}')

        size = bisect_left(range(20 << 20), True, key=lambda size: sign in str(self._ask(REFERENCE, "", reply(size)).answer))
        self.try_out(comment, reply(size - 1))
        return reply(size)

    def try_out(self, comment: str, message: Line) -> None:
        self.calls.append(self._ask(REFERENCE, comment, message))


def note(text: str) -> Line:
    return message("story/Note", text=text)


def from_parent(tag: str, *headers: str, text: str = "") -> Line:
    waiting = f"statefun.workflow/waiting= {blake2b(PARENT.encode(), digest_size=8).hexdigest()}"
    return message("story/Start", PARENT, f"statefun.workflow/call={tag}", waiting, *headers, text=text)


def steps(r: Recorder) -> None:
    r.call("A web client starts the run.", message("story/Start", WEB, text="é"))
    r.call("The same start joins, and another is refused.", from_parent("p.0", text="é"), message("story/Start", WEB))
    for name in ("seat", "seat", "count", "charge", "timer"):
        r.succeed(name)
    r.release, timeout, r.now = REFERENCE, r.sent("timer"), 10**12
    r.call("A signal that was written after the timeout waits for a probe.", note("late"), note("unread"), message("Status", WEB))
    r.try_out("The probe comes first.", success(r.sent("timer")))
    timer = success(timeout)
    r.call("The timeout comes first.", timer._replace(words=(*timer.words, f"statefun.workflow/fired={r.now - 60_000} {r.now + 1000}")))
    r.call("Questions after the end.", message("Result", WEB), message("Status", WEB))


def attempts(r: Recorder) -> None:
    r.call("The start.", START)
    first = r.sent("flaky")
    r.call("The first attempt fails.", report(first, error="OSError: down"))
    r.succeed("timer")
    r.call("An answer to the first attempt is ignored, and Busy is no failure.", success(first), report(r.sent("flaky"), busy="PT30S"))
    r.succeed("timer")
    r.succeed("flaky")
    r.succeed("fields", "number")
    r.call("An attempt fails for good.", report(r.sent("refused"), error="ValueError: no", final=True))
    r.call("A retry keeps the key.", RETRY)
    r.fail("refused")
    r.call("A retry with a new key.", message("Retry", new_key=True))
    r.succeed("refused")


def branches(r: Recorder) -> None:
    r.call("The start.", START)
    r.succeed("before")
    r.fail("left")
    r.succeed("first", "right")
    r.try_out("A Cancel with force ends the run while steps are open.", message("Cancel", force=True))
    r.succeed("beside")
    r.try_out("A second branch fails.", failure(r.sent("second")))
    r.succeed("second")
    r.call("A retry keeps what the other branches have done since the failure.", RETRY)
    r.call("A large result moves the journal to a page.", success(r.sent("left"), "x" * 4000))
    r.succeed("pair")
    r.fail("last")
    r.call("A retry of a branch with a new key.", message("Retry", new_key=True))
    r.succeed("last")


def limits(r: Recorder) -> None:
    r.call("The start.", START)
    r.succeed("bee")
    r.succeed("cat", "ant")
    r.fail("eel")
    r.call("The timeout ends the gather while a step is held back.", success(r.sent("timer")))
    r.call("A retry.", RETRY)
    r.succeed("eel", "dog")
    r.succeed("gnu", "fox")


def compensation(r: Recorder) -> None:
    r.call("The start.", START)
    r.succeed("charge")
    r.fail("seat")
    r.succeed("charge")
    r.succeed("car", "room")
    r.release = REFERENCE
    r.succeed("seat")
    r.succeed("lock")
    r.call("After a compensation, a retry needs force.", message("Retry", WEB), message("Retry", force=True))
    r.call("Without an exception, the steps in finally have keys of their own too.", success(r.sent("seat")))
    r.call("A Cancel comes within finally.", CANCEL, success(r.sent("seat")))
    r.succeed("lock")


def cancels(r: Recorder) -> None:
    r.call("The start.", START)
    r.try_out("A Cancel does not reach into a shield.", CANCEL)
    r.succeed("shielded")
    r.call("An attempt fails.", report(r.sent("flaky"), error="OSError: down"))
    r.call("Two operators send the first Cancel.", message("Cancel", number=1), message("Cancel", number=1))
    r.succeed("refund")
    r.call("The second Cancel.", CANCEL)
    r.succeed("timer")
    r.succeed("unlock")
    r.call("A retry goes on from before the first Cancel.", message("Retry", force=True))


def restart(r: Recorder) -> None:
    r.call("A signal comes before the start.", note("early"))
    r.call("A workflow starts the run.", from_parent("p.0", "statefun.kafka/id=wf-parent"))
    r.call("The code goes on after a Cancel.", CANCEL)
    r.release = REFERENCE
    r.succeed("between")
    r.fail("again")
    r.try_out("The caller asks for a new run.", from_parent("p.1", "statefun.workflow/again="))
    r.call("A retry, which the retried caller joins.", message("Retry", force=True), from_parent("p.0.1.0", "statefun.kafka/id=wf-parent"))
    r.succeed("again")


def queue(r: Recorder) -> None:
    r.call("Three starts.", message("story/Start", text="ant"), message("story/Start", WEB, text="bee"), from_parent("p.0", text="cat"))
    r.fail("ant")
    r.fail("bee")
    r.succeed("cat")
    r.call("A retry of the earlier one of the failed runs.", message("Retry", run=tag_of(r.sent("ant")).split(".")[0]))
    r.succeed("ant")
    r.call("A Cancel between two runs.", CANCEL)


def inbox(r: Recorder) -> None:
    r.call("Two of three signals find no room.", START, *(note(each + "x" * 100_000) for each in ("ant", "bee", "cat")))
    r.call("A signal comes back, and still finds no room.", success(r.sent("bee")))
    r.release = REFERENCE
    r.fail("gate")
    r.call("The failed run keeps its signals.", note("dog"), success(r.sent("bee")))
    r.call("A retry.", RETRY)
    r.succeed("gate")
    r.call("Signals come back in the wrong order.", success(r.sent("cat")), success(r.sent("bee")))
    r.call("The other signals come back.", success(r.sent("cat")), success(r.sent("dog")))


def revert(r: Recorder) -> None:
    r.call("The start, and a signal.", START, note("unread"))
    tag = tag_of(r.sent("charge"))
    r.call("The worker says that one request may be lost.", message("Wake", lost=tag))
    r.call("After a revert, all may be lost.", message("Wake", lost="*", run=tag.split(".")[0], steps=4))
    r.succeed("timer", "charge", "pack")


def upgrade(r: Recorder) -> None:
    r.call("The start.", START)
    r.succeed("car")
    r.succeed("charge", "room")
    r.release = REFERENCE
    r.call("The first step function moves the run to format 2, with the rules of format 1.", success(r.sent("charge")))
    r.fail("pack")
    for name in ("seat", "charge", "unlock"):
        r.succeed(name)
    r.call("A retry.", message("Retry", force=True))
    r.succeed("pack")
    r.succeed("charge")
    r.succeed("unlock")


def full(r: Recorder) -> None:
    r.call("The start.", START)
    r.release = REFERENCE
    r.try_out("One more byte, and the step is refused.", r.find_limit("large", "refund", "The largest result after which a step begins."))
    r.call("One more byte, and the result is refused.", r.find_limit("large", '"full":true', "The largest result that is stored."))
    r.call("One more byte, and the run fails.", r.find_limit("refund", '"failed"', "The largest result of a compensation."))


def errors(r: Recorder) -> None:
    r.call("The start.", START)
    r.release = REFERENCE
    for name in ("second", "first"):
        declined = json.dumps({"reason": name, "raised": {"classes": ["journals.workflows:Declined"]}})
        r.call(f"The {name} call fails with a subclass of Failed.", failure(r.sent(name))._replace(text=declined))
    r.call("The format decides which except catches a Cancel.", CANCEL)
    too_large = r.find_limit("large", "refund", "The largest result after which both steps of a fan-out begin.")
    r.try_out("One more byte, and the second step is refused. Format 2 takes the first step back.", too_large)


def version(r: Recorder) -> None:
    r.call("The start.", START)
    r.release = max(r.release, REFERENCE)
    r.succeed("seat")
    r.release = FORMAT_3
    r.succeed("charge")
    r.succeed("mail")
    r.fail("room")
    r.call("A retry keeps the key and the version.", RETRY)
    r.succeed("room")


def version_new(r: Recorder) -> None:
    r.call("The start.", START)
    r.succeed("timer")
    r.call("An attempt fails after its timeout.", report(r.sent("slow"), error="OSError: down"))
    r.call("The backoff ends, and the step is suspended.", success(r.sent("timer")))
    r.call("The code awaits the step again.", success(r.sent("seat")))
    r.succeed("slow")


def version_fix(r: Recorder) -> None:
    r.reference = REFERENCE  # the fix does not fit the run until it has failed
    r.call("The start.", START)
    r.fail("charge")
    r.reference = r.release = FORMAT_3
    r.call("A fix has named the step, which keeps its key. The record is not published again.", RETRY)
    r.succeed("charge")


def numbered(r: Recorder) -> None:
    r.call("The start.", START)
    r.release = NUMBERED
    r.succeed("seat")
    r.fail("charge")
    r.call("A retry keeps the key and the number.", RETRY)
    r.call("The restart takes the new number.", success(r.sent("charge")))
    r.succeed("seat")
    r.succeed("charge")


def spent(r: Recorder) -> None:
    r.call("A start that needs a page.", message("story/Start", text="x" * 5000))
    r.succeed("seat")
    r.fail("room")
    r.succeed("release")
    r.call("A retry notes the key of the compensation.", message("Retry", force=True))
    r.succeed("room")
    r.fail("car")
    r.call("The room had a key of its own, and the seat gets its old one.", success(r.sent("release")))
    r.succeed("release")
    r.call("The seat is booked anew.", message("Retry", step="run work", new_key=True, force=True))
    r.succeed("seat")
    r.fail("room")
    r.call("So it was released with a new key.", success(r.sent("release")))


def main(format_1: str, reference: str) -> None:
    scripts = [steps, attempts, branches, limits, compensation, cancels, restart, queue, inbox, revert, full, errors]
    stories = [(each.__name__, each, REFERENCE) for each in scripts]
    stories += [(f"{each.__name__}-format-1", each, FORMAT_1) for each in (steps, compensation, restart, inbox, upgrade, full, errors)]
    stories += [("version-format-1", version, FORMAT_1), ("version-format-2", version, REFERENCE)]
    stories += [("version_new", version_new, FORMAT_3), ("version_fix", version_fix, REFERENCE), ("numbered", numbered, REFERENCE)]
    stories += [("spent", spent, SPENT)]
    factory, tests = "journals.workflows:app_of", Path(__file__).parents[1]
    with remote.serve(factory, Path(format_1), tests) as old, remote.serve(factory, Path(reference), tests) as new:
        for name, script, release in stories:
            if name not in story.NAMES:
                servers = {FORMAT_1: partial(old, name), REFERENCE: partial(new, name)}
                servers |= dict.fromkeys((FORMAT_3, NUMBERED, SPENT), app_of(name).call)
                script(recorder := Recorder(servers, release, story.reference_of(name)))
                story.write(name, recorder.calls)
                assert story.read(name) == recorder.calls


if __name__ == "__main__":
    main(*sys.argv[1:])

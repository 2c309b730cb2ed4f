"""What differs between the formats. A run keeps the rules of the format in which it began, so that it replays as it ran."""

import msgspec

FORMAT = 2  # of new runs
# The later formats have no rules of their own. Each keeps the SDKs from a run that would ignore some of its fields.
FIXES_FORMAT = 3  # Journal.version and Journal.moved
SPENT_FORMAT = 4  # Journal.spent and Entry.own_key
ANEW_FORMAT = 5  # Journal.anew, and a run that waits for steps after its code has ended
NEWEST_FORMAT = ANEW_FORMAT
# A restarted run puts these digits before the version in its messages. A server of 0.9.0 would answer
# with work that may be undone. It takes them for a version that it lacks, and waits.
ANEW_VERSION = "10000000000000000000"
SUSPENDS = True  # Journal.suspends of new runs


class Room(msgspec.Struct, frozen=True):
    """How many bytes a journal may have."""

    steps: int  # no step begins in a larger journal
    results: int  # no result is added beyond this size
    compensation: int  # replaces both limits for a step that compensates or is shielded


class Rules(msgspec.Struct, frozen=True):
    """The behaviour of a run. The defaults are those of format 1."""

    room: Room
    scoped_keys: bool = False  # the keys of all effects count within their scope, not only those of wf.run
    uuids_by_branch: bool = False  # wf.uuid() counts within its branch, and does not draw from wf.random()
    digests_cover_defaults: bool = False  # a changed default of a field changes Entry.input
    validates_once: bool = False  # a replay reads the kept form of a message, and runs no validator
    typed_failures: bool = False  # a Failure is raised as its own subclass of Failed
    cancels_as_asyncio: bool = False  # "except asyncio.CancelledError" catches Cancelled
    protects_finally: bool = False  # a finally defers cancellation also if no exception has led to it
    gather_raises_earliest: bool = False  # the first failure in time, not in the order of the arguments
    atomic_fan_out: bool = False  # if the journal refuses a step, the other steps of that turn are taken back
    requests_overlap: bool = False  # the worker makes the requests of a gather concurrently
    reruns_failed_callee: bool = False  # a second wf.call of a workflow that has failed begins a new run
    retry_keeps_branches: bool = False  # a retry does not repeat the work of branches that have not failed


RULES = {
    # The journal is one state, which with CALLERS_BYTES stays below Kafka's default max.message.bytes.
    1: Rules(Room(384 << 10, 448 << 10, 896 << 10)),
    # The journal moves to the history in one answer, which may have 32 MiB.
    2: Rules(
        Room(8 << 20, 9 << 20, 18 << 20),
        scoped_keys=True, uuids_by_branch=True, digests_cover_defaults=True, validates_once=True,
        typed_failures=True, cancels_as_asyncio=True, protects_finally=True, gather_raises_earliest=True,
        atomic_fan_out=True, requests_overlap=True, reruns_failed_callee=True, retry_keeps_branches=True,
    ),
}  # fmt: skip

"""The limits on what a workflow stores, in bytes unless the name says otherwise."""

# These two count against Rules.room. A replay must refuse the same steps as the run did, so they never change.
STEP_BYTES = 112  # a step, without its name and its result
UUID_CHECKSUM_BYTES = 20

SPENT_KEYS = 50_000  # the steps that all retries of a run have forgotten, at about 100 bytes each
CALLERS_BYTES = 64 << 10
CALLERS = 128  # each caller gets the result, and the worker takes an answer of 32 MiB
MESSAGE_BYTES = 128 << 10  # a start, a signal, a result, or the value of wf.show
INBOX_BYTES = 128 << 10  # further signals overflow into delayed messages
OVERFLOW_BYTES = 16 << 20  # all signals that have overflowed

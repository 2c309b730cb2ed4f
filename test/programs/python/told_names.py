"""Lets the test kit of the release read the answers of today's package."""

from released._wire.protobuf import field, fields


def without_names(answer: bytes) -> bytes:
    """The release's worker skips the names that come with missing states, but its test kit would take them for states."""
    asked = dict(fields(answer)).get(0x32A)
    if asked is None:
        return answer
    return field(b"\xaa\x06", b"".join(field(b"\x0a", spec) for key, spec in fields(asked) if key == 0x0A))

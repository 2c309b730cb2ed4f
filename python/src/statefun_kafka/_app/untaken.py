"""Has the worker make a dead letter of a message for which a window or a batch has no code."""

from __future__ import annotations

from .._wire.protobuf import Message, address, header, read_address, sent_message, typed_value
from .functions import Bound
from .messages import UNTAKEN, MessageInfo


def give_up(bound: Bound, id: str, message: Message) -> list[bytes]:
    """The messages that the answer gains. The replay of such a letter comes from the function's own address."""
    caller, typename, value, headers, _ = message
    if MessageInfo(bound.name, headers)._reserved(UNTAKEN):  # A worker without these letters would deliver it for ever.
        return []
    reason = (
        f"no code has taken the message: {read_address(caller)[0]} has sent it to a window or a batch: "
        "to read replies, send from an ordinary function, or else state drop_untaken=True"
    )
    return [sent_message(address(bound.head, id), typed_value(typename, value) + header(UNTAKEN, reason.encode()))]

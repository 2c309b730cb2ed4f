"""The errors of a client. Each class says what has become of the message."""

from ..workflow._messages import Failed


class ClientError(Exception):
    """The base of the client's errors. As itself, it means that a function has sent an error, or that there is no usable answer."""

    reason: str
    """The words of the worker or the function, without the address and the advice."""
    status: int | None
    """The HTTP status, if an answer has decided the outcome."""
    key: str | None
    """The idempotency key, with which the message can be sent again."""

    def __init__(self, text: str, reason: str = "", status: int | None = None, key: str | None = None) -> None:
        super().__init__(text)
        self.reason, self.status, self.key = reason or text, status, key


class Refused(ClientError):
    """The worker or the workflow has refused this request, which has no effect. An earlier one with its key may have had one."""


class Unavailable(ClientError):
    """No worker has taken the request in time. It has no effect."""


class Pending(ClientError):
    """The message is committed, and its answer has not come in time. The work goes on."""


class OutcomeUnknown(ClientError):
    """The message may have been accepted. If it is sent again with the same key, it takes effect once."""


class RunCancelled(Failed):
    """The run has no result, because it has ended as cancelled."""

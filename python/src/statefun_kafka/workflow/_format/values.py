"""Puts messages into a journal, and takes them out again.

With Rules.validates_once, a message is validated when it comes, and the run gets it from its kept form: see _codec/kept.py. Until it
is in the journal of such a run, it also has the JSON of a message, for stored runs without that rule, which validate it in each replay.
"""

import math
import re
from functools import lru_cache, partial
from types import NoneType
from typing import Any, Literal, get_args, get_origin

import msgspec

from ..._app.app import decoders, read_message
from ..._app.encoding import readable_json
from ..._app.log import is_new_failure, log
from ..._app.messages import Answer
from ..._app.types import SIMPLE, Value, as_message, is_record, members, message_types
from ..._codec.classes import is_model
from ..._codec.invalid import REFUSALS, InvalidMessage, short
from ..._codec.kept import Keeper
from ..._codec.read import Reader
from ..._codec.write import WRITE_ERRORS, Unfit, needs_base_types, to_json
from .._messages import Done, Failure, Misfit
from . import limits
from .checksums import digest_of
from .journal import IN_VALUE, JSON, NO_JSON, RETURNED, Packed, digest
from .rules import RULES, Rules

WIRE = {kind.name: kind for kinds in SIMPLE.values() for kind in kinds}  # JSON in a journal, and something else in a message

_types_of = lru_cache(maxsize=4096)(message_types)
# If a validator makes a library's scalar, each replay validates the message again and gets that very type.
_keeper_of = lru_cache(maxsize=4096)(partial(Keeper, converts=False))
_is_model = lru_cache(maxsize=4096)(is_model)

# JSON that may be nested more deeply is stored as bytes, so that the journal around it can always be read.
_DEEP = 200

# Defaults can make a small message large.
_KEPT_BYTES = 4 << 20
_WAITING_BYTES = 2 * limits.MESSAGE_BYTES  # the inbox is one state, so a larger form is made only when the run gets the message

_NEVER_CHANGE = frozenset((*SIMPLE, Value, Answer, Done, Failure))
_CLASS_NAME = re.compile(rb'"@type"\s*:\s*"([^"]*)"')  # which tells classes with the same fields apart

FORCE = "end the run without undoing anything, with 'statefun-kafka workflows cancel --force'"  # always possible
_NEW_RESULT = 'a new result type needs a step with a new name: keep the old function as @app.step("OLD_NAME") for the code in earlier'


class ValueMisfit(Misfit):
    """The class of a stored message has changed so that it does not take the message."""

    def __init__(self, cause: str) -> None:
        super().__init__(f"{cause}. Change the class so that it takes what is stored, or {FORCE}")
        self.cause = cause


class Kinds:
    """The types that a start or a step takes. Failure is always among them."""

    def __init__(self, annotation: Any, namespace: str, of_workflow: bool = False) -> None:
        """With of_workflow, they are the results of a workflow, which need not be messages."""
        classes = [Done if each in (None, NoneType) else each for each in (_result_classes if of_workflow else members)(annotation)]
        others = [each for each in classes if of_workflow and not _is_message(each)]
        classes = [each for each in classes if each not in others]
        self.returned = Keeper(annotation) if others else None
        self.classes, self.takes_any = classes, Any in others
        self.takes_values = Value in classes
        self.names = [_types_of(each, namespace)[0].name for each in classes if each is not Value]
        self.label = "|".join([*("None" if each is Done else name_of(each) for each in classes), *map(str, others)])
        classes = [each for each in dict.fromkeys([*classes, Failure]) if each is not Value]
        readers = {each: Reader(each) for each in classes if is_record(each) and each is not Answer}
        self.readers = {name.decode(): read for name, read in decoders(classes, readers, namespace).items()}
        self.keepers = {_types_of(each, namespace)[0].name: _keeper_of(each) for each in classes if each not in _NEVER_CHANGE}
        if self.returned:
            self.names.append(RETURNED)
            self.readers[RETURNED], self.keepers[RETURNED] = partial(_read_returned, self.returned), self.returned

    def takes(self, typename: str) -> bool:
        return typename in self.readers or self.takes_values

    def read(self, typename: str, data: bytes) -> Any:
        """The value of a message of one of these types. An InvalidMessage says why it has none."""
        read = self.readers.get(typename)
        return Value(typename, data) if read is None else read_message(read, typename.encode(), data)

    def unpack(self, packed: Packed, of_step: Keeper | None = None) -> Any:
        """The value of a stored message. The result of a step function has no type name, so it needs the keeper of its step."""
        if of_step is not None and packed.type == JSON:
            return _recall(of_step, packed)
        if packed.seen and (keeper := self.keepers.get(packed.type)):
            return _recall(keeper, packed)
        read = self.readers.get(packed.type)
        if read is None:
            if not self.takes_values:
                raise ValueMisfit(f"the run has got a {packed.type} where the code takes {self.label}")
            return Value(packed.type, wire(packed))
        try:
            return read(wire(packed))
        except InvalidMessage:  # with which the class of a start that has waited fails its run
            raise
        except REFUSALS as error:
            raise ValueMisfit(f"a stored {packed.type} cannot be read: {short(' '.join(str(error).split()))}") from error


kinds_of = lru_cache(maxsize=4096)(Kinds)


def _is_message(cls: Any) -> bool:
    return cls in SIMPLE or is_record(cls)


def _result_classes(annotation: Any) -> list[Any]:
    return [cls for each in members(annotation) for cls in (map(type, get_args(each)) if get_origin(each) is Literal else [each])]


def _read_returned(keeper: Keeper, data: bytes) -> Any:
    try:
        return keeper.read(data)
    except Unfit as fault:
        raise InvalidMessage(fault.within("result")) from None


def pack_result(value: Any, kinds: Kinds, namespace: str) -> Packed:
    """What a workflow has returned. It is a message where it can be, so that plain functions can take it."""
    if kinds.returned is None or type(value) in kinds.classes or (kinds.takes_any and _is_message(type(value))):
        return pack(value, namespace)
    try:
        return _written(RETURNED, kinds.returned.write(value))
    except Unfit as fault:
        raise ValueError(f"the result of the workflow cannot be stored: {fault.within('result')}") from None


def _recall(keeper: Keeper, packed: Packed) -> Any:
    """The value of a kept form. What a new field gets is added to the form, so that later replays get it too."""
    is_waiting = packed.seen and packed.seen != IN_VALUE  # no run has got it yet
    is_own = packed.type != RETURNED  # The class of a child's result may have more fields than its caller takes.
    try:
        value, more = keeper.recall(bytes(packed.seen if is_waiting else packed.value or packed.data), is_stored=is_own)
    except Unfit as fault:
        cause = f"{fault.within('result')} ({_NEW_RESULT})" if packed.type == JSON else fault.within(packed.type.rpartition("/")[2])
        raise ValueMisfit(cause) from None
    if more is not None and not is_waiting:
        grown = _written(packed.type, more)
        packed.value, packed.data, packed.added = grown.value, grown.data, grown.size() - packed.size()
    return value


def for_journal(packed: Packed, kinds: Kinds | None, rules: Rules) -> Packed:
    """A start, a signal or a reply in the one form that a run of these rules reads."""
    seen = packed.seen
    if not rules.validates_once:
        return msgspec.structs.replace(packed, seen=NO_JSON) if seen else packed
    if seen == IN_VALUE or kinds is None or packed.type not in kinds.keepers:
        return packed
    seen = seen or _kept(kinds.unpack(packed), packed.type)  # such as for wf.restart, or if it was stored without a kept form
    return Packed(packed.type, seen, seen=IN_VALUE) if seen else packed


def _kept(value: Any, typename: str, came: bytes | None = None) -> msgspec.Raw:
    """The kept form of a message, if it has one. To refuse the others would stop programs that work as long as their classes stay."""
    try:
        data = _keeper_of(value.__class__).write(value, came)
        if len(data) <= _KEPT_BYTES and (kept := _written(typename, data).value):
            return kept
        cause = f"it is nested too deeply, or has more than {_KEPT_BYTES} bytes with its defaults"
    except Unfit as fault:
        cause = fault.within(type(value).__name__)
    if is_new_failure("kept values", typename):
        log.warning("each replay validates a %s again, so keep its defaults and validators as they are: %s", typename, cause)
    return NO_JSON


@lru_cache(maxsize=4096)
def name_of(cls: Any) -> str:
    """How a step names a class. A class that is renamed, and keeps its type name, keeps this name too."""
    return _types_of(cls, "any")[0].name.rpartition("/")[2] if is_record(cls) and cls is not Value else str(cls.__name__)


def pack(value: Any, namespace: str, came: bytes | None = None) -> Packed:
    """A value as it is stored. With the bytes of the message in which it came, it has its kept form too."""
    cls: Any = type(value)
    if came is None or cls in _NEVER_CHANGE:
        return _as_message(value, namespace, came)
    if (data := _keeper_of(cls).usual(value, came)) is not None:
        packed = _written(_types_of(cls, namespace)[0].name, data)
        packed.seen = IN_VALUE
        return packed
    packed = _as_message(value, namespace, came)
    kept = _kept(value, packed.type)
    if kept and len(kept) <= _WAITING_BYTES:
        packed.seen = IN_VALUE if kept == packed.value else kept
    return packed


def pack_reply(kinds: Kinds, typename: str, namespace: str, came: bytes, rules: Rules) -> Packed:
    """The same for a message that goes straight into a journal, and so needs only one form."""
    value = kinds.read(typename, came)
    if typename == RETURNED and kinds.returned:
        return msgspec.structs.replace(json_or_bytes(RETURNED, came.replace(b"\n", b" ")), seen=IN_VALUE)  # an entry has one line
    cls: Any = type(value)
    if rules.validates_once and cls not in _NEVER_CHANGE and (kept := _kept(value, name := _types_of(cls, namespace)[0].name, came)):
        return Packed(name, kept, seen=IN_VALUE)
    return _as_message(value, namespace, came)


def _as_message(value: Any, namespace: str, came: bytes | None) -> Packed:
    """A value as a message. It is written anew, so that a replay gets the same value also of a field with a default_factory.

    If that would change the value, the bytes that came are kept.
    """
    value = as_message(value)
    cls: Any = type(value)
    if cls is Value:
        return Packed(value.typename, data=value.data)
    kind = _types_of(cls, namespace)[0]
    if cls in SIMPLE:
        data = kind.encode(value)
        return Packed(kind.name, data=data) if cls is float and not math.isfinite(value) else Packed(kind.name, msgspec.Raw(to_json(value)))
    if came is not None and _is_model(cls) and _read_again(cls, namespace, came) == value:  # pydantic knows which fields were given
        return json_or_bytes(kind.name, came)
    try:
        data = to_json(value)
    except WRITE_ERRORS:
        if came is not None and needs_base_types(value):  # A validator has made a subclass.
            return Packed(kind.name, data=came)
        data = b""
    try:
        if data != came and cls is not Answer:
            data = readable_json(value)
    except Unfit as fault:
        if came is None:
            raise ValueError(f"the value {cls.__name__} cannot be stored: {fault.within(cls.__name__)}") from None
        return Packed(kind.name, data=came)
    return _written(kind.name, data)


def _written(type: str, data: bytes) -> Packed:
    """JSON that this package has written is sound, unless it is nested too deeply."""
    return Packed(type, msgspec.Raw(data)) if len(data) <= 2 * _DEEP else json_or_bytes(type, data)


def _read_again(cls: Any, namespace: str, data: bytes) -> Any:
    kinds = kinds_of(cls, namespace)
    try:
        return kinds.read(kinds.names[0], data)
    except InvalidMessage:  # a validator has changed its mind
        return None


def json_or_bytes(type: str, data: bytes) -> Packed:
    depth = _DEEP if data.count(b"[") + data.count(b"{") > _DEEP else 0
    try:
        msgspec.json.decode((b"[" * depth + data + b"]" * depth).decode(), type=msgspec.Raw)
    except (RecursionError, ValueError, msgspec.DecodeError):
        return Packed(type, data=data)
    return Packed(type, msgspec.Raw(data))


def wire(packed: Packed) -> bytes:
    """The bytes of a stored message, as a message has them."""
    if not packed.value:
        return packed.data
    kind = WIRE.get(packed.type)
    return bytes(packed.value) if kind is None else kind.encode(msgspec.json.decode(packed.value))


def start_digests(value: Any, packed: Packed, came: bytes) -> str:
    """What tells a repeated start from another one. Its bytes count too, because a default_factory can give another value each time."""
    return f"{digest_of([packed.type, value, _CLASS_NAME.findall(came)], RULES[1])} {digest(packed.type.encode() + came)}"

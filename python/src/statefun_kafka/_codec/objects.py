"""The Shape of a class with fields: which key of an object belongs to which field."""

from __future__ import annotations

import contextlib
import dataclasses
import logging
from collections.abc import Callable, Collection, Iterable
from functools import cached_property
from typing import Any, get_origin

import msgspec

from .classes import TYPENAME, fields_of
from .invalid import PACKAGE, REFUSALS, WrongValue, short
from .json_fields import Field, only_value, settings
from .shapes import Memo, Mode, Shape, labelled, plain

TYPE = "@type"
"""The key that names the class of an object."""

UNAVAILABLE = "__unavailable_columns"
"""The key under which the format debezium lists the columns that a row lacks."""

_FLAT_ROWS = "see docs/write/debezium.md#flat-rows"
_ENVELOPE = frozenset(("schema", "payload"))  # of Kafka Connect


def folded(key: str) -> str:
    """What all spellings of a name have in common."""
    return key.replace("_", "").replace("-", "").replace(" ", "").lower()


_Step = tuple[str, str, frozenset[type], Callable[[Any, Memo], Any]]
"""What is done with one key of an object: the key, the key in the result, and same and fix of its Shape. A NamedTuple would be slower."""


@dataclasses.dataclass(frozen=True, slots=True)
class _Plan:
    """What is done with all objects that have the same keys."""

    steps: list[_Step]
    nulls: dict[str, None]  # fields without a key and without a default
    twins: list[tuple[str, str, str]]  # a field, and two keys that spell it
    known: frozenset[str]  # keys that belong to fields
    complete: bool  # each field has a key
    lacks_required: bool  # a field without a key has no default, and cannot be None
    builds: bool  # as the Record's, which is slower to look up


# A producer writes few sets of keys. These limits hold against one that makes up keys.
_MOST_PLANS = 256
_LONGEST_PLAN = 4096  # characters of all keys
_MOST_IGNORED = 200


class Record(Shape):
    """A class with fields."""

    same, kinds = frozenset(), (dict,)

    def __init__(self, annotation: Any, mode: Mode, inner: Mode, on_new_key: Callable[[], None]) -> None:
        """Inner is the mode of the fields. On_new_key is called when the set ignored grows."""
        super().__init__(annotation, mode)
        self.cls = cls = get_origin(annotation) or annotation
        self.inner = inner
        self.full_name = (vars(cls).get(TYPENAME) or cls.__name__).replace("/", ".")
        self.labels = (cls.__name__, self.full_name.rpartition(".")[2])
        self.fields: list[tuple[Field, Shape]] = []
        config = getattr(cls, "__struct_config__", None)
        self.tag: tuple[str, Any] | None = (config.tag_field, config.tag) if config and config.tag_field else None
        self.ignored: set[str] = set()
        """Keys that were seen, and are no spelling of a field."""
        self.is_watched = False
        """Whether an object that has keys and fills no field is refused or logged."""
        self._has_warned = False
        self._on_new_key = on_new_key
        self._extra = "forbid" if config and config.forbid_unknown_fields else settings(cls).get("extra") or "ignore"
        self._plans: dict[tuple[str, ...], _Plan] = {}
        self._exact: dict[str, tuple[Field, Shape]] = {}
        self._spelled: dict[str, list[tuple[Field, Shape]]] = {}

    def add(self, field: Field, shape: Shape) -> None:
        """Adds a field. Fields come after the Record is made, because they may refer to it."""
        self.fields.append((field, shape))
        self.parts.append(shape)
        if self.tag is None and self.inner is not Mode.MSGSPEC and (tag := only_value(field.annotation)) is not None:
            self.tag = field.keys[0], tag
        for key in field.keys:
            # Two fields of a model may read one key, and then need its value as it came.
            self._exact[key] = (field, Shape(Any, self.inner) if key in self._exact else shape)
        # A private field, such as _total, is not meant by the key total.
        for key in {folded(each) for each in (*field.keys, field.written_as) if each and each[0] != "_"}:
            self._spelled.setdefault(key, []).append((field, shape))

    @property
    def takes_any_keys(self) -> bool:
        """Whether each key is simply ignored or means one field, whatever other keys the object has."""
        return self.tag is None and self._extra == "ignore" and len(self._spelled) == len(self.fields)

    def takes_unconverted(self, value: dict[str, Any]) -> bool:
        """Whether pydantic reads an object without turning "1" into 1, or 1 into True."""
        with contextlib.suppress(*REFUSALS):
            return self._adapter is not None and self._adapter.validate_json(msgspec.json.encode(plain(value)), strict=True) is not None
        return False

    def fix(self, value: Any, memo: Memo) -> Any:
        if type(value) is not dict:
            if self.builds:
                raise ValueError(f"Expected an object for {self.cls.__name__}")
            return plain(value)
        plan = self._plans.get(tuple(value)) or self.plan(value)
        if not plan.known and self._is_wrapper(value):
            (inner,) = value.values()
            return self.fix(inner, memo)
        if not plan.known and self._is_envelope(value):
            raise ValueError('it is a schema of Kafka Connect with a payload: give sf.Topic value_format="debezium", or "connect-json"')
        if UNAVAILABLE in value and UNAVAILABLE not in plan.known:
            self._refuse_unavailable(value[UNAVAILABLE])
        if not plan.known and self._mistakes_change(value):
            raise ValueError(
                f"{self.cls.__name__} takes no key of it, as if a change of Debezium were a row, or a row a change: {_FLAT_ROWS}"
            )
        if not plan.known and self._needs_warning(value):
            self._warn(value)
        for name, first, second in plan.twins:
            if value[first] != value[second] or type(value[first]) is not type(value[second]):
                raise WrongValue(f".{name}", f"the keys {short(first, 40)} and {short(second, 40)} both mean this field, and differ")
        members: dict[str, Any] = plan.nulls.copy()
        try:
            for key, name, same, fix in plan.steps:
                each = value[key]
                if type(each) in same or (each := fix(each, memo)) is not _DEFAULT:
                    members[name] = each
        except REFUSALS as error:
            raise WrongValue.at(f".{name}", error) from None
        return self._build(members) if plan.builds else members

    def _is_wrapper(self, value: dict[str, Any]) -> bool:
        """Whether an object without a key for any field is Avro's wrapper, such as {"shop.Paid": {…}}."""
        wants_keys = self._extra == "allow" or self.inner is Mode.VALIDATOR
        return not wants_keys and len(value) == 1 and bool(labelled([self], *value)) and type(next(iter(value.values()))) is dict

    def _is_envelope(self, value: dict[str, Any]) -> bool:
        """Whether an object without a key for any field is Kafka Connect's. With all fields None, an insert would look like a deletion."""
        if value.keys() != _ENVELOPE or not self.fields or self._extra == "allow" or self.inner is Mode.VALIDATOR:
            return False
        return value["schema"] is None or (type(value["schema"]) is dict and "type" in value["schema"])

    def _mistakes_change(self, keys: Collection[str]) -> bool:
        """Whether an object that fills no field is Debezium's flat row for the class of a change, which would look like a deletion.

        Or whether it is a change for the class of a row. Any other such object may rightly have only keys that the program ignores.
        """
        is_change = "after" in self._exact and any(isinstance(each, Record) for each in self._exact["after"][1].within())
        has_change = "op" in keys and ("after" in keys or "before" in keys)  # Without its nulls, a deletion has no after.
        return is_change != has_change and self._fills_nothing(keys)

    def _needs_warning(self, keys: Iterable[str]) -> bool:
        return not self._has_warned and self._fills_nothing(keys)

    def _fills_nothing(self, keys: Iterable[str]) -> bool:
        """Whether an object has data that no field takes, and would be valid all the same."""
        if not self.is_watched or not self.fields or self._extra != "ignore" or self.inner is Mode.VALIDATOR:
            return False
        names = [key for key in keys if key != TYPE]
        if any(key in self._exact or folded(str(key)) in self._spelled or (self.tag and key == self.tag[0]) for key in names):
            return False
        return bool(names) and all(shape.optional or not field.required for field, shape in self.fields)

    def _warn(self, keys: Iterable[str]) -> None:
        self._has_warned = True
        logging.getLogger(PACKAGE).warning(
            "an object with the keys %s fills no field of %s, so all fields have their defaults (this is logged once): "
            "compare the class with a record",
            short(", ".join(map(str, keys))),
            self.cls.__name__,
        )

    def _refuse_unavailable(self, columns: Any) -> None:
        """Refuses a row that lacks the column for a field. The field's default would look like the column's value."""
        for column in columns if type(columns) is list else ():
            if type(column) is str and (column in self._exact or folded(column) in self._spelled):
                remedy = "set REPLICA IDENTITY FULL, or allow None and add the field unavailable_columns: list[str] | None"
                raise WrongValue(f".{column}", f"Debezium has not sent this unchanged long column: {remedy}")

    def plan(self, value: dict[str, Any]) -> _Plan:
        """The plan for the keys of an object."""
        keys = tuple(value)
        plan = self._plans.get(keys)
        if plan is None:
            plan = self._new_plan(keys)
            if sum(map(len, keys)) <= _LONGEST_PLAN:
                if len(self._plans) >= _MOST_PLANS:
                    self._plans.clear()
                self._plans[keys] = plan
        return plan

    def _new_plan(self, keys: tuple[str, ...]) -> _Plan:
        steps = [self._step(key, key, *self._exact[key]) for key in keys if key in self._exact]
        exact = {self._exact[key][0].attribute for key, *_ in steps}
        spelled: dict[str, str] = {}  # the key by which a field is found
        twins = []
        is_usual = not (self._needs_warning(keys) or self._mistakes_change(keys))  # No shortcut may take such an object.
        for key in keys:
            if key in self._exact:
                continue
            fields = self._spelled.get(folded(key), []) if type(key) is str else []
            if len(fields) > 1:
                fields = [each for each in fields if key in (camel(each[0].keys[0]), each[0].written_as)] or fields
            wanting = [each for each in fields if each[0].attribute not in exact]
            if wanting and len(fields) > 1:
                raise ValueError(f"the key {short(key, 40)} may mean {' or '.join(field.keys[0] for field, _ in fields)}")
            if not wanting or self.inner is Mode.VALIDATOR:
                steps += self._unknown(key, harmless=is_usual and not fields)
            for field, shape in wanting:
                if spelled.setdefault(field.attribute, key) == key:
                    steps.append(self._step(key, field.keys[0], field, shape))
                else:
                    twins.append((field.keys[0], spelled[field.attribute], key))
        missing = [each for each in self.fields if each[0].attribute not in exact and each[0].attribute not in spelled]
        nulls = [field.keys[0] for field, shape in missing if field.required and shape.optional]
        known = frozenset([*(key for key in keys if key in self._exact), *spelled.values(), *(twin[2] for twin in twins)])
        lacks = any(field.required and not shape.optional for field, shape in missing)
        return _Plan(steps, dict.fromkeys(nulls if self.inner is not Mode.VALIDATOR else ()), twins, known, not missing, lacks, self.builds)

    def _step(self, key: str, name: str, field: Field, shape: Shape) -> _Step:
        if not field.none_by_default or type(None) in shape.same or shape.mode is Mode.VALIDATOR:
            return (key, name, shape.same, shape.fix)
        return (key, name, shape.same, lambda value, memo: _DEFAULT if value is None else shape.fix(value, memo))

    def _unknown(self, key: str, *, harmless: bool) -> list[_Step]:
        """The step for a key that belongs to no field, if the class wants to see such keys."""
        if key == UNAVAILABLE or (key in _ENVELOPE and not self.ignored.isdisjoint(_ENVELOPE)):
            harmless = False  # Shortcuts would let pass what fix refuses.
        if harmless and type(key) is str and key not in self.ignored and len(self.ignored) < _MOST_IGNORED and len(key) < 100:
            self.ignored.add(key)
            self._on_new_key()
        wanted = self._extra == "allow" or (self._extra == "forbid" and key != TYPE)
        if wanted or (self.inner is Mode.VALIDATOR and self._extra != "forbid") or (self.tag and key == self.tag[0]):
            return [(key, plain(key), Shape.same, lambda value, _: plain(value))]
        return []

    def _build(self, members: dict[str, Any]) -> Any:
        """Makes an object of a class that msgspec cannot read."""
        if self.tag and members.pop(self.tag[0], self.tag[1]) != self.tag[1]:
            raise WrongValue(f".{self.tag[0]}", f"Expected {self.tag[1]!r}")
        values = {}
        for field, shape in self.fields:
            key = field.keys[0]
            if key in members:
                try:
                    values[field.attribute] = shape.make(members.pop(key))
                except REFUSALS as error:
                    raise WrongValue.at(f".{key}", error) from None
            elif field.required and field.attribute not in self._set_later:
                raise ValueError(f"Object missing required field `{key}`")
        if members:
            raise ValueError(f"Object contains unknown field `{next(iter(members))}`")
        later = {name: values.pop(name) for name in self._set_later if name in values}
        made = self.cls(**values)
        for name, value in later.items():
            object.__setattr__(made, name, value)
        return made

    @cached_property
    def _set_later(self) -> list[str]:
        return [each.name for each in fields_of(self.cls) or () if not each.init]

    @cached_property
    def target(self) -> Any:
        return Any if self.builds else self.annotation


_DEFAULT = object()  # what the fix of a field gives if the field keeps its default


def camel(name: str) -> str:
    """The name of a field of Protobuf in JSON."""
    first, *others = name.split("_")
    return first + "".join(each[:1].upper() + each[1:] for each in others)


def named(records: Iterable[Record], name: Any) -> list[Record]:
    """The classes that a value of @type names, such as com.shop.Paid or type.googleapis.com/shop.Paid."""
    if type(name) is not str:
        return []
    name = "." + name.replace("/", ".").replace("$", ".")
    found = [each for each in records if name.rpartition(".")[2] in each.labels]
    return [each for each in found if "." in each.full_name and name.endswith("." + each.full_name)] or found

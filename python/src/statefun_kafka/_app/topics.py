"""How the records of a topic become messages: what a program declares, and the keys of the module that come of it."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from types import NoneType
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, get_args

from .._codec.read import Reader
from .._codec.tags import Tags, tag_fields, tags_of
from .messages import Tick
from .types import SIMPLE, Value, is_record, members, message_types

if TYPE_CHECKING:
    from .app import App
    from .functions import Function

KeyFormat = Literal[
    "text", "long", "int", "uuid", "hex", "base64", "connect-json", "connect-json-decimals", "debezium", "registry", "lossy-text"
]
ValueFormat = Literal["json", "text", "connect-json", "debezium", "registry", "protobuf", "bytes"]
Unwanted = Literal["skip", "invalid"]

JSON_FORMATS = ("json", "connect-json", "debezium", "registry")

TOMBSTONE = "statefun.python/Tombstone"
"""The type of tombstones in a topic of several types. A class in its place would also get each record that names no type."""


@dataclasses.dataclass(frozen=True)
class Topic:
    """A topic whose records a function gets: ``@app.function(topic=Topic("clicks", Click, id="user.id"))``."""

    name: str
    type: Any = None
    """The class of the records, or a tagged union. ``Row | None`` also takes tombstones. By default the function's annotation says it."""
    _: dataclasses.KW_ONLY
    id: str | None = None
    """The field of the value that has the id, such as user.id. By default the key is the id."""
    id_key_field: str | None = None
    """The field of the key that has the id."""
    id_header: str | None = None
    """The header that has the id."""
    type_field: str | None = None
    """The field of the value that names the type of a record."""
    type_header: str | None = None
    """The header that names the type of a record."""
    types: Mapping[str, Any] | Mapping[int, Any] | None = dataclasses.field(default=None, hash=False)
    """The class for each name in that field or header. By default the tags of the classes are the names."""
    other_types: Unwanted | None = None
    """What becomes of a record with another name. By default it is invalid, and so a dead letter."""
    tombstones: Unwanted | None = None
    """What becomes of a record without a value. By default it is None if the type allows that, and else invalid."""
    key_format: KeyFormat | None = None
    value_format: ValueFormat | None = None
    """With "debezium", that is also the default of key_format."""
    first: bool = False
    """Whether the topic is a table: a record of another topic waits for the rows that were written before it."""
    reaches: Sequence[Function[Any] | str] | None = dataclasses.field(default=None, compare=False)
    """All functions to which the records are passed on, senders first. Their timers wait for the topic. By default the code says it."""

    def __post_init__(self) -> None:
        if not isinstance(self.name, str):
            raise TypeError(f'{self.name!r} is no name of a topic: write, for example, sf.Topic("orders", Order)')
        if problem := next(iter(_problems(self)), None):
            raise ValueError(f"the topic {self.name}: {problem}")


Topics = str | Topic | Iterable[str | Topic] | Mapping[str, Any]


def _problems(topic: Topic) -> Iterable[str]:
    """What is wrong with the arguments, whichever function has the topic."""
    given = {name: value for name, value in vars(topic).items() if value is not None}
    for name in ("id", "id_key_field", "id_header", "type_field", "type_header"):
        if name in given and not (isinstance(given[name], str) and given[name]):
            yield f"{name}={given[name]!r} is no name of a field or a header: write a text that is not empty"
        if name in given and not name.endswith("header") and not path_of(given[name]):
            yield f'{name}={given[name]!r} is no path to a field: write names with dots between them, like "user.id", and no index'
    for rivals in (("id", "id_key_field", "id_header"), ("type_field", "type_header"), ("type", "types")):
        if len(both := [name for name in rivals if name in given]) > 1:
            yield f"{' and '.join(both)} exclude each other: keep one of them"
    for name, words in {"other_types": Unwanted, "tombstones": Unwanted, "key_format": KeyFormat, "value_format": ValueFormat}.items():
        if name in given and given[name] not in get_args(words):
            advice = ". To get tombstones, let the function take Row | None" if name == "tombstones" else ""
            yield f"{name}={given[name]!r} is unknown: use one of {', '.join(get_args(words))}{advice}"
    if not isinstance(topic.first, bool):
        yield f"first={topic.first!r} is neither True nor False"
    if not isinstance(topic.reaches, list | tuple | None) or not all(isinstance(each, str) and each for each in _reached(topic) or ()):
        yield f'reaches={topic.reaches!r} is no list of functions: write, for example, reaches=[order, "invoice"]'
    yield from _problems_of_types(topic)


def _reached(topic: Topic) -> list[Any] | None:
    return None if topic.reaches is None else [getattr(each, "name", each) for each in topic.reaches]


def _problems_of_types(topic: Topic) -> Iterable[str]:
    if isinstance(topic.type, Topic):
        yield "a dict of topics has classes as its values: give an sf.Topic alone or in a list"
    if isinstance(topic.type, str):
        as_id = f". If it is the field with the id, write id={topic.type!r}" if path_of(topic.type) and " " not in topic.type else ""
        yield f"{topic.type!r} is a text, where the class of the records belongs: give the class, or only the name of the topic{as_id}"
    if not isinstance(topic.type, Hashable):
        yield f"{topic.type!r} stands where the class of the records belongs: give a class, or several as A | B"
    if topic.types is None:
        return
    if not isinstance(topic.types, Mapping) or not topic.types or not all(map(_spelling, topic.types)):
        yield 'types has a class for each name: write, for example, types={"placed": Placed}'
    if len(set(map(_spelling, topic.types))) < len(topic.types):
        yield 'types has a name twice, because a worker reads 1 and "1" as the same: keep one of them'
    if any(cls is None or len(members(cls)) > 1 for cls in topic.types.values()):
        yield "types has one class for each name: leave a name out to skip it, and for tombstones add None to the function's annotation"
    if not (topic.type_field or topic.type_header):
        yield "types needs type_field or type_header, which says where a record names its type"


def _spelling(name: Any) -> str:
    """A key of types as a worker finds it in a record. It is empty if no record can have it."""
    value = getattr(name, "value", name)
    return str(value).lower() if isinstance(value, bool) else str(value) if isinstance(value, str | int) else ""


_NAME = r"(?:\\.|[^\\.[*])+"


def path_of(field: str) -> list[str]:
    """The names that lead to a field, or none if a worker refuses the path. A backslash makes the next character a part of the name."""
    names = [re.sub(r"\\(.)", r"\1", each) for each in re.findall(_NAME, field)]
    return names if re.fullmatch(rf"(?!/|\$\.){_NAME}(?:\.{_NAME})*", field) and all(each == each.strip() for each in names) else []


def _path_to(key: str) -> str:
    return re.sub(r"[\\.[*/]", r"\\\g<0>", key)


def topics_in(argument: Topics) -> tuple[Topic, ...]:
    """The value of topic= or signal_topics=, without its short forms."""
    if isinstance(argument, Mapping):
        return tuple(Topic(name, cls) for name, cls in argument.items())
    listed = argument if isinstance(argument, Iterable) and not isinstance(argument, str) else [argument]
    topics = [each if isinstance(each, Topic) else Topic(each) for each in listed]
    # The order of a set changes from run to run, and so would the module.
    return tuple(sorted(topics, key=lambda each: each.name) if isinstance(argument, set | frozenset) else topics)


def classes_in(topic: Topic) -> list[Any]:
    """The classes that a topic names itself, with NoneType for tombstones."""
    return list(topic.types.values()) if topic.types else [] if topic.type is None else members(topic.type)


class Subscription(NamedTuple):
    """How one function reads a topic."""

    keys: dict[str, Any]
    """The keys of the topic in the module, with an empty list of targets."""
    reaches: list[str] | None
    """The names in Topic.reaches."""


def subscriptions(app: App, topics: Sequence[Topic], annotated: Sequence[Any], takes: Collection[bytes] | None) -> dict[str, Subscription]:
    """By topic. Annotated has the classes for a topic that names none. Takes has the function's type names, or is None for all."""
    found: dict[str, Subscription] = {}
    with_none = [topic for topic in topics if NoneType in classes_in(topic)] or topics
    for topic in topics:
        try:
            keys = _keys(app, topic, [each for each in annotated if each is not NoneType or topic in with_none], takes)
        except TypeError as error:
            raise TypeError(f"the topic {topic.name}: {error}") from None
        if found.setdefault(topic.name, Subscription(keys, _reached(topic))).keys != keys:
            raise TypeError(f"it has the topic {topic.name} twice: name it once, as sf.Topic(…, types={{…}}) if it has several classes")
    if found and NoneType in annotated and not any(each.keys.get("tombstones") == "null" for each in found.values()):
        raise TypeError(
            'it takes None, but gets no tombstones: write sf.Topic("NAME", Row | None) for the topic that has them, or remove None'
        )
    return found


def skipped_classes(topic: Topic, keys: dict[str, Any], classes: Iterable[Any]) -> list[Any]:
    """Those of the classes whose tags a worker does not deliver from a topic, although the program has not chosen the topic's classes."""
    if _is_bare(topic) or classes_in(topic) or "types" not in keys or topic.other_types == "invalid":
        return []
    field = keys["typeFrom"].get("field")
    return [cls for cls in classes if any(field in (None, _path_to(key)) for key in tags_of(cls))]


def ingress_topics(app: App) -> dict[str, dict[str, Any]]:
    """The topics of the module, by their names. A worker reads a topic once, so all its functions have to agree on how."""
    functions = app.functions()
    names = dict.fromkeys(name for bound in functions for name in bound.topics)
    topics = {name: _shared(name, {bound.name: bound.topics[name] for bound in functions if name in bound.topics}) for name in names}
    for name, keys in topics.items():
        if batches := [bound.batch for bound in functions if bound.batch and name in bound.topics]:
            keys["batches"] = batches
    return topics


def _shared(name: str, by_function: dict[str, Subscription]) -> dict[str, Any]:
    wishes = {function: each.keys for function, each in by_function.items()}
    if conflict := _conflict(wishes):
        advice = "give both the same sf.Topic, or let one function read the topic and send to the other"
        raise TypeError(f"the records of the topic {name} {conflict}: {advice}")
    return next(iter(wishes.values())) | {"targets": list(wishes)}


_DEFAULTS = {"keyFormat": "text", "id": "key", "otherTypes": "invalid", "tombstones": "invalid", "first": False}


def _conflict(wishes: dict[str, dict[str, Any]]) -> str | None:
    """The first difference between the keys that two functions want."""
    (one, own), *others = ((function, _DEFAULTS | keys) for function, keys in wishes.items())
    for other, theirs in others:
        for key in ("types", "valueType", *own, *theirs):
            if own.get(key) != theirs.get(key):
                what = "are of the type" if key == "valueType" else f"are read with {key}:"
                return f"{what} {own.get(key)} for {one}, and {theirs.get(key)} for {other}"
    return None


def type_names(keys: dict[str, Any]) -> list[str]:
    """The types that the messages of a topic in the module can have."""
    return [*keys.get("types", {}).values()] or [keys["valueType"]]


def _is_bare(topic: Topic) -> bool:
    return topic == Topic(topic.name)


def _keys(app: App, topic: Topic, annotated: Sequence[Any], takes: Collection[bytes] | None) -> dict[str, Any]:
    def name_of(cls: Any) -> str:
        name = f"{app.namespace}/bytes" if cls is Value else message_types(cls, app.namespace)[0].name
        if takes is not None and name.encode() not in takes:
            raise TypeError(f"the function does not take {cls.__name__}: add it to the annotation of its message, or to signals")
        return name

    named = classes_in(topic)
    classes = [each for each in named if each is not NoneType] or [each for each in annotated if each not in (NoneType, Tick, Value, Any)]
    usual = classes[0] if classes else Value
    keys: dict[str, Any] = {"topic": topic.name, "valueType": name_of(usual), "valueFormat": _value_format(app, topic, usual)}
    type_from, types = _types(topic, classes, has_schemas=keys["valueFormat"] == "registry")
    id = _given({"field": topic.id, "keyField": topic.id_key_field, "header": topic.id_header})
    if (topic.id or "field" in type_from) and keys["valueFormat"] not in JSON_FORMATS:
        raise TypeError(f"values in the format {keys['valueFormat']} have no fields: read them into a class, or use a header")
    if topic.value_format == "debezium":
        _check_bytes([usual, *types.values()])
    has_null = keys["valueFormat"] in JSON_FORMATS and all(is_record(cls) and cls is not Value for cls in (usual, *types.values()))
    tombstones = _tombstones(topic, annotated, has_null=has_null)
    # Beside types, valueType is for records that name none. A bare topic keeps it, so its records need no tag.
    if types and not _is_bare(topic):
        keys["valueType"] = TOMBSTONE if tombstones == "null" else None
    return (
        _given(keys)
        | {"targets": []}
        | _given(
            {
                "keyFormat": _key_format(app, topic),
                "id": id,
                "typeFrom": type_from,
                "types": {name: name_of(cls) for name, cls in types.items()},
                "otherTypes": topic.other_types,
                "tombstones": tombstones,
                "first": topic.first,
            }
        )
    )


def _check_bytes(classes: list[Any]) -> None:
    """With other formats this is only a warning, because a program may decode the text itself."""
    if fields := [field for cls in classes if is_record(cls) for field in Reader(cls).bytes_as_text()]:
        raise TypeError(f"{fields[0]} would get the base64 of its column: set val_json_bytes and ser_json_bytes of the model to 'base64'")


def _given(keys: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in keys.items() if value}


def _key_format(app: App, topic: Topic) -> str | None:
    if topic.id_key_field and topic.key_format not in (None, "text", "connect-json", "connect-json-decimals", "debezium", "registry"):
        raise TypeError(f"keys in the format {topic.key_format} have no fields: remove id_key_field, or key_format if the keys are JSON")
    if topic.value_format == "debezium":
        return topic.key_format or "debezium"
    return topic.key_format or ("registry" if app.registry_keys else None)


def _value_format(app: App, topic: Topic, usual: Any) -> str:
    if "registry" in (topic.key_format, topic.value_format) and not app.registry:
        raise TypeError("the format registry needs a schema registry: give its URL, as sf.App(…, registry=URL)")
    if topic.value_format or app.registry:
        return topic.value_format or "registry"
    if usual is Value:
        return "json" if topic.id or topic.type_field else "bytes"
    return "text" if any(cls in SIMPLE for cls in (usual, *classes_in(topic))) else "json"


def _types(topic: Topic, classes: list[Any], *, has_schemas: bool) -> tuple[dict[str, str], dict[str, Any]]:
    """Where a record names its type, and the class for each name. Both are empty if all records have one type."""
    type_from = _given({"field": topic.type_field, "header": topic.type_header})
    if topic.types:
        return type_from, {_spelling(name): cls for name, cls in topic.types.items()}
    if has_schemas and _is_bare(topic):  # A schema tells its classes apart without tags: see of_topic.
        return {}, {}
    tags = {cls: {_path_to(key): names for key, names in tags_of(cls).items()} for cls in classes}
    field = topic.type_field or _tag_field(topic, list(tags.values()))
    pairs = [(name, cls) for cls in tags for name in tags[cls].get(field or "", ())]
    types = dict(pairs)
    needs_all = topic.type is not None and len(tags) > 1
    if len(types) < len(pairs) or (needs_all and len(set(types.values())) < len(tags)) or (not types and (type_from or topic.other_types)):
        where = f'type_header="{topic.type_header}"' if topic.type_header else f'type_field="{topic.type_field or "type"}"'
        raise TypeError(f'no tags tell its classes apart: write, for example, sf.Topic(NAME, {where}, types={{"placed": Placed}})')
    return type_from or _given({"field": field}), types


def _tag_field(topic: Topic, classes: list[Tags]) -> str | None:
    """The field with the tags. A Literal may also be a version or a currency, and a wrong guess would skip wanted records."""
    found = tag_fields(classes, least=2)
    if topic.type_header:
        return found[0] if len(found) == 1 else None
    if not found and topic.other_types:
        found = tag_fields(classes, least=1)
        if len(found) > 1:
            raise TypeError(f"each of the fields {' and '.join(found)} could name the type: say which one does, with type_field")
    return found[0] if found else None


def _tombstones(topic: Topic, annotated: Sequence[Any], *, has_null: bool) -> str | None:
    if NoneType not in classes_in(topic):
        return topic.tombstones or ("null" if topic.type is None and NoneType in annotated and has_null and not topic.id else None)
    if NoneType not in annotated:
        raise TypeError('the function does not take None: add it to the annotation. A workflow cannot take it, and needs tombstones="skip"')
    if topic.tombstones:
        raise TypeError(f"None takes the tombstones, and so does tombstones={topic.tombstones!r}: keep one of them")
    if topic.id:
        raise TypeError(f'a tombstone has no field {topic.id}: take the id from the key or a header, or write tombstones="skip"')
    if not has_null:
        raise TypeError('only a class that is read from JSON can be None: use such a class, or write tombstones="skip"')
    return "null"

"""Lists the fields of a class with their names in JSON, for dataclasses, msgspec, pydantic, attrs and TypedDict alike."""

from __future__ import annotations

import dataclasses
import inspect
import typing
from typing import Annotated, Any, NamedTuple, TypeVar, get_args, get_origin

import msgspec

from .classes import fields_of
from .classes import is_model as is_model


class Field(NamedTuple):
    """A field of a class."""

    attribute: str
    keys: tuple[str, ...]
    """The keys under which the library reads the field. Of several in one object, the first counts."""
    annotation: Any
    required: bool
    none_by_default: bool = False
    written_as: str | None = None
    """The key under which pydantic writes the field, if it reads another one."""


def has_fields(cls: Any) -> bool:
    """Whether it is a class whose values are objects in JSON."""
    if not isinstance(cls, type) or (issubclass(cls, msgspec.Struct) and cls.__struct_config__.array_like):
        return False
    return fields_of(cls) is not None or hasattr(cls, "__required_keys__")


def fields(annotation: Any, *, by_pydantic: bool) -> list[Field]:
    """The fields of a class, or of a generic one with its arguments. Only pydantic knows the aliases of its own dataclasses."""
    cls = get_origin(annotation) or annotation
    if by_pydantic and (is_model(cls) or hasattr(cls, "__pydantic_fields__")):
        return _pydantic_fields(cls)
    if issubclass(cls, msgspec.Struct):
        found = msgspec.structs.fields(annotation)
        return [Field(each.name, (each.encode_name,), each.type, each.required, each.default is None) for each in found]
    types = hints(annotation)
    if (listed := fields_of(cls)) is not None:
        defaults = {each.name for each in getattr(cls, "__attrs_attrs__", ()) if repr(each.default) != "NOTHING"}
        defaults |= {each.name for each in listed if each.factory or each.default is not dataclasses.MISSING}
        return [
            Field(each.name, (each.key,), types.get(each.name, Any), each.name not in defaults, each.default is None) for each in listed
        ]
    # __required_keys__ knows nothing of a NotRequired in an annotation that is a text.
    optional = {name for name, hint in types.items() if get_origin(hint) is typing.NotRequired}
    return [Field(name, (name,), hint, name in cls.__required_keys__ - optional) for name, hint in types.items()]


def places(annotation: Any) -> list[Any]:
    """The types in the array that stands for a NamedTuple, or for a struct with array_like."""
    cls = get_origin(annotation) or annotation
    if issubclass(cls, msgspec.Struct):
        return [Any] * (cls.__struct_config__.tag is not None) + [each.type for each in msgspec.structs.fields(annotation)]
    types = hints(annotation)
    return [types.get(name, Any) for name in cls._fields]


def hints(annotation: Any) -> dict[str, Any]:
    """The annotations of a class, with its arguments and those of its bases in place of type variables."""
    cls = get_origin(annotation) or annotation
    arguments = dict(zip(getattr(cls, "__parameters__", ()), get_args(annotation), strict=False))
    found = {name: substitute(hint, arguments) for name, hint in typing.get_type_hints(cls, include_extras=True).items()}
    own = inspect.get_annotations(cls)
    for base in vars(cls).get("__orig_bases__", cls.__bases__):
        if dataclasses.is_dataclass(get_origin(base) or base):
            found |= {name: hint for name, hint in hints(substitute(base, arguments)).items() if name not in own}
    return found


def substitute(annotation: Any, arguments: dict[Any, Any]) -> Any:
    """The annotation with types in place of type variables."""
    if isinstance(annotation, TypeVar):
        return arguments.get(annotation, annotation)
    variables = getattr(annotation, "__parameters__", ()) if arguments and get_origin(annotation) else ()
    return annotation[tuple(arguments.get(each, each) for each in variables)] if variables else annotation


def _pydantic_fields(cls: Any) -> list[Field]:
    # An incomplete model names a class further down in its file. BaseModel itself is incomplete too, and cannot be rebuilt.
    if not getattr(cls, "__pydantic_complete__", True) and is_model(cls) and cls.model_fields:
        cls.model_rebuild(raise_errors=False, _parent_namespace_depth=0)
    config = settings(cls)
    validators = cls.__pydantic_decorators__
    early = [each.info.fields for each in validators.field_validators.values() if each.info.mode != "after"]
    early += [each.info.fields for each in validators.validators.values() if each.info.mode != "after"]
    found = []
    for name, info in (cls.model_fields if is_model(cls) else cls.__pydantic_fields__).items():
        alias = info.validation_alias if config.get("validate_by_alias", True) else None
        paths = [getattr(each, "path", [each]) for each in getattr(alias, "choices", [alias or name])]
        keys = [path[0] for path in paths if len(path) == 1]
        if name not in keys and (config.get("populate_by_name") or config.get("validate_by_name")):
            keys.append(name)
        inside = [path[0] for path in paths if len(path) > 1]  # an AliasPath takes the value from within another one
        found += [Field(name, (key,), Any, False) for key in inside]
        marks = [*info.metadata, info.discriminator and Chooses, any(name in each or "*" in each for each in early) and Parses]
        # A list cannot be hashed, which keeps Annotated from giving A | B out of its cache for B | A.
        annotation = Annotated[info.annotation, *marks, []]  # type: ignore[name-defined]
        if keys:
            required = info.is_required() and not inside
            found.append(Field(name, tuple(keys), annotation, required, info.default is None, info.serialization_alias or name))
    return found


def only_value(annotation: Any) -> str | None:
    """The text of a field such as kind: Literal["paid"], by which pydantic tells classes apart."""
    bare = get_args(annotation)[0] if get_origin(annotation) is Annotated else annotation
    values = get_args(bare) if get_origin(bare) is typing.Literal else ()
    return values[0] if len(values) == 1 and type(values[0]) is str else None


class Parses:
    """Marks a field whose value goes to a validator of the program before pydantic reads it."""


class Chooses:
    """Marks a union of which the program tells pydantic how to choose the class."""


def parses(mark: Any) -> bool:
    """Whether a part of an Annotated says that pydantic must get the value as it came."""
    if mark is Parses or getattr(mark, "strict", False) is True:
        return True
    if type(mark).__name__ == "FieldInfo":
        return any(map(parses, mark.metadata))
    return hasattr(mark, "__get_pydantic_core_schema__") and not chooses(mark) and type(mark).__name__ not in ("AfterValidator", "Tag")


def chooses(mark: Any) -> bool:
    """Whether a part of an Annotated tells pydantic how to choose the class of a union."""
    return mark is Chooses or bool(getattr(mark, "discriminator", None)) or getattr(mark, "union_mode", "smart") != "smart"


def settings(cls: Any) -> dict[str, Any]:
    """The configuration of a class for pydantic."""
    return dict(getattr(cls, "model_config", None) or getattr(cls, "__pydantic_config__", {}))


def parses_itself(cls: Any) -> bool:
    """Whether pydantic gives the whole object to code of the program first, or is told to take only exact types."""
    validators = getattr(cls, "__pydantic_decorators__", None)
    checks = [*validators.model_validators.values(), *validators.root_validators.values()] if validators else []
    own_init = getattr(cls, "__pydantic_custom_init__", False)
    return bool(own_init or settings(cls).get("strict") or any(each.info.mode != "after" for each in checks))

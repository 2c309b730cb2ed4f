"""What dataclasses, msgspec structs and pydantic models say about themselves, in one form."""

from __future__ import annotations

import builtins
import dataclasses
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Callable, Iterator
from datetime import timedelta
from decimal import Decimal
from functools import lru_cache
from types import CodeType, FunctionType
from typing import Annotated, Any, Literal, NamedTuple, get_args, get_origin, get_type_hints, is_typeddict

import msgspec

TYPENAME = "__statefun_typename__"
"""The attribute in which @typename keeps the type name of a class."""

MAP_IS_NO_VALUE = "a Map can only be a field of a function's state itself: use a dict here, such as dict(MAP.range(limit=100))"


class MapBase:
    """The base of Map, by which the codecs know and refuse one."""

    __slots__ = ()


class Field(NamedTuple):
    """A field of a class."""

    name: str
    key: str  # under which JSON has it
    default: Any = dataclasses.MISSING
    factory: Callable[..., Any] | None = None
    init: bool = True
    compare: bool = True


def is_model(cls: Any) -> bool:
    """Whether it is the class of a pydantic model. The package does not import pydantic."""
    return hasattr(cls, "model_fields")


@lru_cache(maxsize=4096)
def fields_of(cls: Any) -> tuple[Field, ...] | None:
    """The fields of a class, or None if it is no class with fields."""
    if dataclasses.is_dataclass(cls):
        return tuple(
            Field(each.name, each.name, each.default, _given(each.default_factory), each.init, each.compare)
            for each in dataclasses.fields(cls)
        )
    if issubclass(cls, msgspec.Struct):
        # msgspec.structs.fields would resolve the annotations, which fails for some classes that can be written.
        defaults = dict(zip(reversed(cls.__struct_fields__), reversed(cls.__struct_defaults__), strict=False))
        return tuple(
            Field(name, key, defaults.get(name), getattr(defaults.get(name), "factory", None))
            for name, key in zip(cls.__struct_fields__, cls.__struct_encode_fields__, strict=True)
        )
    if is_model(cls):
        return tuple(
            Field(name, each.serialization_alias or name, each.default, each.default_factory) for name, each in cls.model_fields.items()
        )
    if hasattr(cls, "__attrs_attrs__"):  # msgspec writes these too
        return tuple(Field(each.name, each.name) for each in cls.__attrs_attrs__)
    return None


def _given(factory: Any) -> Any:
    return None if factory is dataclasses.MISSING else factory


def _is_generated(method: Any) -> bool:
    """Whether the module dataclasses has written the method."""
    return isinstance(method, FunctionType) and method.__code__.co_filename == "<string>"


def has_hooks(cls: Any) -> bool:
    """Whether code of the program runs when an object of the class is made, besides default factories and validators."""
    if is_model(cls):
        return cls.__pydantic_post_init__ is not None
    return hasattr(cls, "__post_init__") or not (issubclass(cls, msgspec.Struct) or _is_generated(cls.__init__))


def compares_all_fields(cls: Any) -> bool:
    """Whether two objects of the class are equal only if all their fields are."""
    if dataclasses.is_dataclass(cls):
        return "__eq__" in vars(cls) and _is_generated(cls.__eq__) and all(each.compare for each in dataclasses.fields(cls))
    owner = next(each for each in cls.__mro__ if "__eq__" in vars(each))
    return owner.__module__.partition(".")[0] in ("msgspec", "pydantic", "builtins")


_CONSTANT = (list, dict, set, frozenset, tuple, Counter, OrderedDict, defaultdict, str, bytes, int, float, bool, Decimal, timedelta)


def is_constant(factory: Any) -> bool:
    """Whether a default factory is known to give the same value always. Calling it twice would prove nothing."""
    factory = get_origin(factory) or factory
    if isinstance(factory, FunctionType):  # such as lambda: [1, 2] or lambda: defaultdict(int), which name only these classes
        code = factory.__code__
        if code.co_freevars or code.co_argcount or code.co_kwonlyargcount or any(isinstance(each, CodeType) for each in code.co_consts):
            return False
        named = (factory.__globals__.get(name, getattr(builtins, name, None)) for name in code.co_names)
        return all(isinstance(each, type) and each in _CONSTANT for each in named)
    if not isinstance(factory, type):
        return False
    fields = fields_of(factory)
    if fields is None:
        return factory in _CONSTANT
    if has_hooks(factory) or (is_model(factory) and _validates_itself(factory)):
        return False
    return all(each.factory is None or is_constant(each.factory) for each in fields)


def _validates_itself(model: Any) -> bool:
    """Whether code of the program can fill a field of a pydantic model that is made without arguments."""
    checks_defaults = model.model_config.get("validate_default") or any(each.validate_default for each in model.model_fields.values())
    return bool(checks_defaults or model.__pydantic_custom_init__ or model.__pydantic_decorators__.model_validators)


class Unresolved:
    """Stands for the annotations of a class that name something which cannot be found."""


def declared(annotation: Any) -> Iterator[Any]:
    """The annotation and all annotations within it, also those of fields, once each."""
    waiting = [annotation]
    seen: dict[int, Any] = {}  # not all annotations can be hashed
    while waiting:
        each = waiting.pop()
        if id(each) in seen or each is Ellipsis:
            continue
        seen[id(each)] = each
        origin = get_origin(each)
        if origin is Annotated:
            waiting.append(get_args(each)[0])
        elif named := getattr(each, "__value__", None) or getattr(each, "__supertype__", None):  # type Name = …, or NewType
            waiting += [named, *get_args(each)]
        else:
            yield each
            if origin is None:
                waiting += hints_of(each).values()
            elif origin is not Literal:
                waiting += [*get_args(each), origin] if hints_of(origin) else get_args(each)


def declares_map(annotation: Any) -> bool:
    """Whether a Map is anywhere within the annotation."""
    classes = (get_origin(each) or each for each in declared(annotation))
    return any(isinstance(each, type) and issubclass(each, MapBase) for each in classes)


# Python compiles annotations that are texts each time, and each workflow asks for all classes of its
# journal several times. A failure is not kept, so a name that is defined later is still found.
_resolved_hints = lru_cache(maxsize=256)(get_type_hints)


def hints_of(cls: Any) -> dict[str, Any]:
    """The annotations of the fields of a class, also of a NamedTuple or a TypedDict. Other things have none."""
    if not isinstance(cls, type):
        return {}
    if is_model(cls):
        return {name: each.annotation for name, each in cls.model_fields.items()}  # type: ignore[attr-defined]
    fields = fields_of(cls)
    if fields is None and not is_typeddict(cls) and not issubclass(cls, tuple):
        return {}
    try:
        hints = _resolved_hints(cls)
    except (NameError, TypeError):
        return {"": Unresolved}
    return dict(hints) if fields is None else {each.name: hints.get(each.name, Any) for each in fields}

"""Finds the field that tells the classes of a tagged union apart."""

from __future__ import annotations

from typing import Annotated, Any, Literal, get_args, get_origin

from .classes import is_model
from .json_fields import fields, has_fields

Tags = dict[str, list[str]]
"""For each key in the JSON of a class that allows only certain values, these values as texts."""


def tags_of(cls: Any) -> Tags:
    """The tag of a msgspec struct, and the fields of any class that are a Literal of texts or whole numbers."""
    if not has_fields(cls):
        return {}
    config = getattr(cls, "__struct_config__", None)
    tags = {config.tag_field: [str(config.tag)]} if config and config.tag_field else {}
    for field in fields(cls, by_pydantic=is_model(cls) or hasattr(cls, "__pydantic_fields__")):
        bare = get_args(field.annotation)[0] if get_origin(field.annotation) is Annotated else field.annotation
        values = [getattr(each, "value", each) for each in get_args(bare)] if get_origin(bare) is Literal else []
        if values and all(type(each) in (str, int) for each in values):
            tags[field.keys[0]] = [str(each) for each in values]
    return tags


def tag_fields(classes: list[Tags], *, least: int) -> list[str]:
    """The keys of the first class that tell the most classes apart, if these are at least so many."""
    counts = {}
    for key in classes[0] if classes else ():
        values = [value for tags in classes for value in tags.get(key, ())]
        if len(set(values)) == len(values):
            counts[key] = sum(key in tags for tags in classes)
    return [key for key, count in counts.items() if count == max(least, *counts.values())]

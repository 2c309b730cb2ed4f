"""Adapts what mkdocstrings reads from the source of the Python package."""

import re
from typing import Any

import griffe


class Docstrings(griffe.Extension):
    def on_object(self, *, obj: griffe.Object, **_: Any) -> None:
        """Removes the double colons before examples, which Markdown does not need."""
        if obj.docstring:
            obj.docstring.value = re.sub(r"(?m)^::$", "", obj.docstring.value).replace("::\n", ":\n")

    def on_package(self, *, pkg: griffe.Module, **_: Any) -> None:
        """Griffe calls on_object only for the members of a package."""
        self.on_object(obj=pkg)

    def on_attribute(self, *, attr: griffe.Attribute, **_: Any) -> None:
        """Hides what constructors assign, and gives each method that AsyncTestKit wraps a link to the original."""
        if attr.labels == {"instance-attribute"}:
            attr.value = None
        if wrapped := re.fullmatch(r"_(awaited|block|plain)\((TestKit\.\w+)\)", str(attr.value)):
            usage = {"awaited": ", with `await`", "block": ", with `async with`", "plain": ""}[wrapped[1]]
            attr.docstring = griffe.Docstring(f"Like [`{wrapped[2]}`][statefun_kafka.testing.{wrapped[2]}]{usage}.", parent=attr)
            attr.value = None

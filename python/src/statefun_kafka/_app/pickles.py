"""Keeps the names by which pickle knows the values of the SDK.

A program may pickle an Address into a state of bytes. The pickle names the module of the class, and each version has to read it.
"""

import sys

from .._codec.invalid import PACKAGE
from .messages import Address, Answer, Request, Tick, WebRequest
from .types import Value

for name, classes in {"_messages": (Address, Answer, Request, Tick, WebRequest), "_types": (Value,)}.items():
    for cls in classes:
        sys.modules[f"{PACKAGE}.{name}"] = sys.modules[cls.__module__]
        cls.__module__ = f"{PACKAGE}.{name}"

"""Reports a number in a field for a time. Nothing says whether it counts seconds, microseconds or days."""

from __future__ import annotations

import logging
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from typing import Any

from .invalid import PACKAGE
from .shapes import Memo, Mode, Rule, Scalar

TIMES = (datetime, date, time, timedelta)

UNIT_SETTINGS = ("val_temporal_unit", "ser_json_temporal", "ser_json_timedelta")
"""With one of these settings, a pydantic model has chosen how its times are written."""

_REMEDY = 'declare an int, or write value_format="debezium" for the JSON of Debezium'


class Time(Scalar):
    """A datetime, date, time or timedelta. Pydantic goes on guessing the unit of a number, as the manual says."""

    def __init__(self, annotation: Any, mode: Mode, cls: Any, rule: Rule, field: str, on_warning: Callable[[], None]) -> None:
        super().__init__(annotation, mode, cls, rule)
        self.warns = mode is Mode.PYDANTIC
        """Whether the first number is still to come. Until then, no shortcut may take one."""
        self._field = field
        self._on_warning = on_warning

    def fix(self, value: Any, memo: Memo) -> Any:
        fixed = super().fix(value, memo)
        if type(fixed) not in (int, float):
            return fixed
        if self.mode is Mode.MSGSPEC:
            raise ValueError(f"a number is no {self.cls.__name__}, because its unit is not known: {_REMEDY}")
        if self.warns:
            self.warns = False
            self._on_warning()
            logging.getLogger(PACKAGE).warning("%s gets a number, and pydantic guesses its unit: %s", self._field, _REMEDY)
        return fixed

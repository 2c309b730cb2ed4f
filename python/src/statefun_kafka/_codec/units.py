"""Refuses a number in a field for a time. Nothing says whether it counts seconds, microseconds or days."""

from __future__ import annotations

import re
from datetime import date, datetime, time, timedelta
from typing import Any

from .shapes import Memo, Mode, Rule, Scalar

TIMES = (datetime, date, time, timedelta)

UNIT_SETTINGS = ("val_temporal_unit", "ser_json_temporal", "ser_json_timedelta")
"""With one of these settings, a pydantic model has chosen how its times are written."""

_REMEDY = 'declare an int, or write value_format="debezium" for the JSON of Debezium'
_PYDANTIC_REMEDY = 'give the model val_temporal_unit="seconds" or "milliseconds", or declare an int'
_is_number = re.compile(r"[-+]?[\d.]+(?:[eE][-+]?\d+)?").fullmatch


class Time(Scalar):
    """A datetime, date, time or timedelta. Pydantic would guess the unit of a number, also of one in quotes."""

    def __init__(self, annotation: Any, mode: Mode, cls: Any, rule: Rule, field: tuple[Any, str]) -> None:
        """Field is the class that has the time, and its attribute."""
        super().__init__(annotation, mode, cls, rule)
        self._field = field

    def fix(self, value: Any, memo: Memo) -> Any:
        fixed = super().fix(value, memo)
        by_pydantic = self.mode is Mode.PYDANTIC
        if type(fixed) in (int, float) or (by_pydantic and type(fixed) is str and _is_number(fixed)):
            if by_pydantic and self._is_written_as(fixed):
                return fixed
            remedy = _PYDANTIC_REMEDY if by_pydantic and self.cls in (datetime, date) else _REMEDY
            raise ValueError(f"a number is no {self.cls.__name__}, because its unit is not known: {remedy}")
        return fixed

    def _is_written_as(self, number: object) -> bool:
        """Whether the model's own serializer makes the same number of the time that pydantic reads. Then the unit is no guess."""
        model, attribute = self._field
        try:
            alone = model.model_construct(**{attribute: self._adapter.validate_python(number)})
            return [*alone.model_dump(mode="json", include={attribute}, warnings=False).values()] == [number]
        except Exception:  # A serializer may need other fields, or a collection.
            return False

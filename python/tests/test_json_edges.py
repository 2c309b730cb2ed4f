"""Unions that programs rely on, and bugs of a class that must not count as the fault of a message."""

import gc
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from test_json import declare, pydantic, read, receiver, refusal, styles

import statefun_kafka as sf
from statefun_kafka._codec.invalid import complaint


@pytest.mark.parametrize("text", ['{"type":"Buffer","data":[104,105]}', "[104,105]"])
def test_bytes_may_be_numbers(text):
    cls = declare("dataclass", "M", image=bytes)
    assert read(cls, f'{{"image":{text}}}').image == b"hi"
    assert refusal(cls, '{"image":[256]}').startswith("image: ")


@styles
def test_a_class_that_may_be_none_is_taken_out_of_its_wrapper(style):
    paid = declare(style, "Paid", cents=(int, 0))
    receive = receiver(declare(style, "M", event=paid | None))
    for _ in range(3):  # the key must not become one that is ignored
        assert receive('{"event":{"com.shop.Paid":{"cents":5}}}').event == paid(cents=5)
    assert receive('{"event":{"Paid":true}}').event == paid()


@styles
def test_a_key_with_a_dot_is_no_wrapper_of_a_number(style):
    paid = declare(style, "Paid", cents=(int, 0))
    assert read(declare(style, "M", event=paid | Decimal), '{"event":{"trace.id":5}}').event == paid()


def test_a_union_with_any_takes_anything():
    assert read(declare("dataclass", "M", the_value=list[int] | Any), '{"theValue":[1]}').the_value == [1]


def test_a_map_takes_a_type_that_no_class_has():
    paid, refunded = declare("dataclass", "Paid", cents=int), declare("dataclass", "Refunded", why=str)
    cls = declare("dataclass", "M", event=paid | refunded | dict[str, str])
    assert read(cls, '{"event":{"@type":"Lost"}}').event == {"@type": "Lost"}


def test_a_union_with_a_tuple_survives_the_garbage_collector():
    cls = declare("dataclass", "M", at=float | tuple[int, float])
    assert read(cls, '{"at":[1,2.5]}').at == (1, 2.5)
    del cls
    gc.collect()


def endless(value):
    return endless(value)


BUGS = {TypeError: lambda value: value + "x", ZeroDivisionError: lambda value: value / 0, RecursionError: endless}


@pytest.mark.parametrize("bug", BUGS)
@pytest.mark.parametrize("text", ['{"the_line":{"cents":1}}', '{"TheLine":{"Cents":"1"}}'])
@pytest.mark.parametrize("in_union", [False, True])
def test_a_bug_in_the_check_of_a_class_is_not_the_fault_of_the_message(bug, text, in_union):
    @dataclass
    class Line:
        cents: int

        def __post_init__(self):
            BUGS[bug](self.cents)

    cls = declare("dataclass", "M", the_line=Line | declare("dataclass", "Gift", note=str) if in_union else Line)
    with pytest.raises(bug) as raised:
        receiver(cls)(text)
    assert complaint(raised.value) is None


def test_a_field_that_no_json_fits_is_not_the_fault_of_the_message():
    receive = receiver(declare("dataclass", "M", file=(Path | None, None)))
    assert receive("{}").file is None
    with pytest.raises(TypeError, match="JSON cannot be read into") as raised:
        receive('{"file":"a"}')
    assert not isinstance(raised.value, sf.InvalidMessage)


if pydantic:

    def event(annotation, text):
        return read(declare("pydantic", "M", event=annotation), f'{{"event":{text}}}').event

    def test_pydantic_decides_between_a_model_and_a_map():
        paid = declare("pydantic", "Paid", cents=int)
        for union in (paid | dict[str, Any], dict[str, Any] | paid):
            for text in ('{"cents":5}', '{"cents":"5"}', '{"other":5}'):
                assert event(union, text) == pydantic.TypeAdapter(union).validate_json(text)

    def test_an_object_that_no_map_holds_does_not_become_an_empty_map():
        paid = declare("pydantic", "Paid", cents=(int, 0))
        assert event(dict[int, int] | paid, '{"other":1}') == paid()

    def test_models_with_the_same_keys_are_told_apart_by_their_values():
        number, text = declare("pydantic", "Number", id=int), declare("pydantic", "Text", id=str)
        assert event(number | text, '{"id":"1"}') == text(id="1")
        assert event(text | number, '{"id":1}') == number(id=1)

    def test_a_larger_model_that_lacks_a_key_rules_no_model_out():
        small, large = declare("pydantic", "Small", id=int), declare("pydantic", "Large", id=int, city=str, age=int)
        assert event(small | large, '{"id":1,"city":"a"}') == small(id=1)
        with pytest.raises(sf.InvalidMessage, match="age"):
            event(small | large, '{"id":1,"city":"a","age":"x"}')

    def test_a_bug_in_a_validator_is_not_the_fault_of_the_message():
        class Line(pydantic.BaseModel):
            cents: int

            @pydantic.field_validator("cents")
            @classmethod
            def check(cls, value):
                return value + "x"

        with pytest.raises(TypeError):
            receiver(declare("dataclass", "M", line=Line))('{"line":{"cents":1}}')


@pytest.mark.parametrize("style", ["dataclass", "pydantic"])
def test_a_field_may_be_declared_as_the_base_of_all_models(style):
    base = pytest.importorskip("pydantic").BaseModel
    assert read(declare(style, "M", detail=base | None), '{"detail":null}').detail is None

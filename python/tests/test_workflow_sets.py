"""The test kit fails if the order of a set decides the steps of a run, and only then."""

from functools import partial

import pytest
from test_workflow import MINUTE

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Workflow

STAFF = {"ada", "bob"}
TEAMS = {"sales": [STAFF]}


class Names:
    @staticmethod
    def popped(names):
        rest = set(names)
        while rest:
            yield rest.pop()


class Settings:
    def __init__(self, staff):
        self.staff = staff


SETTINGS = Settings(STAFF)
ALL_STAFF = partial(lambda staff: staff, STAFF)


def sorted_later(names):
    unique = list(set(names))
    unique.sort()
    return unique


UNSTABLE = {
    "list": lambda names: list(set(names)),
    "comprehensions": lambda names: [each.upper() for each in {name.lower() for name in names}],
    "star": lambda names: [*frozenset(names)],
    "enumerate": lambda names: (each for _, each in enumerate(set(names))),
    "keys": lambda names: tuple(dict.fromkeys(names).keys() - ["eve"]),
    "constant": lambda names: dict.fromkeys(STAFF),
    "table": lambda names: list(TEAMS["sales"][0]),
    "setting": lambda names: list(SETTINGS.staff),
    "partial": lambda names: list(ALL_STAFF()),
    "default": lambda names, staff=STAFF: list(staff),
    "literal": lambda names: [each.upper() for each in {"ada", "bob"}],
    "helper": lambda names: list(Names.popped(names)),
    "within one argument": lambda names: [" ".join(set(names))],
    "ties": lambda names: sorted(set(names), key=len),
    "long texts": lambda names: list({each * 100 for each in names}),
    "many": lambda names: list(set(map(str, range(70)))),
}
STABLE = {
    "sorted": lambda names: sorted(each for each in set(names)),
    "sorted later": sorted_later,
    "numbers": lambda names: map(str, list(set(range(3)))),
    "test of membership": lambda names: [each for each in names if each in STAFF],
    "within one long argument": lambda names: [" ".join(set(names)) * 100],
}


def play(choose, way="run"):
    app, mailed = sf.App("t"), []

    @app.step
    def mail(to: str) -> None:
        mailed.append(to)

    @app.workflow("w")
    async def code(wf: Workflow, names: str) -> None:
        for each in choose(names.split()):
            if way == "run":
                await wf.run(mail, each)
            elif way == "begin":
                wf.run(mail, each)
            else:
                wf.publish("out", each)
        await wf.sleep(MINUTE)

    TestKit(app).send("t/w", "x", "ada bob ada")
    return mailed


@pytest.mark.parametrize(("name", "way"), [*((each, "run") for each in UNSTABLE), ("list", "begin"), ("list", "publish")])
def test_the_kit_names_the_line_that_iterates_a_set(name, way):
    code = UNSTABLE[name].__code__
    line = Names.popped.__code__.co_firstlineno + 4 if name == "helper" else code.co_firstlineno
    with pytest.raises(TypeError, match=rf"^test_workflow_sets.py:{line}: .* write sorted"):
        play(UNSTABLE[name], way)
    assert UNSTABLE[name].__code__ is code


@pytest.mark.parametrize("name", STABLE)
def test_a_set_that_strands_no_run_passes(name):
    assert play(STABLE[name]) == list(STABLE[name](["ada", "bob", "ada"]))

"""A run ends on the numbered version that began it, whichever package gets which of its calls: that of a release, or today's."""

from functools import cache
from itertools import product
from typing import Any

import pytest
import released
import statefun_kafka as today
from numbered import DAY, KIT_APP, payments, plans
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Cancel

# Version N has the fee N * 1000. Before the first payment, only the stored number tells which version a run is on.
DEPLOYMENTS: dict[str, tuple[int, Any]] = {
    "first": (1, {}),
    "second": (2, {1: 1000}),
    "third": (3, {1: 1000, 2: 2000}),
    "rollback": (1, {2: 2000}),
    "list": (2, [1000]),
}


@cache  # Making an application takes longer than all calls of a test.
def server(sf: Any, deployment: str) -> Any:
    version, earlier = DEPLOYMENTS[deployment]
    return plans(sf, version * 1000, earlier, version=version)


def names_of(packages: tuple[Any, ...]) -> str:
    return "-".join("released" if sf is released else "today" for sf in packages)


def packages(calls: int) -> Any:
    return pytest.mark.parametrize("packages", list(product([released, today], repeat=calls)), ids=names_of)


@packages(4)
@pytest.mark.parametrize(
    ("deployments", "fee"),
    [
        ("first second third third", 1000),
        ("second third third third", 2000),
        ("second rollback rollback third", 2000),
        ("rollback second third third", 1000),
        ("first first list third", 1000),
    ],
)
def test_a_run_ends_on_its_version_with_the_same_keys(packages: tuple[Any, ...], deployments: str, fee: int) -> None:
    names = deployments.split()
    made = payments(*map(server, packages, names))
    assert [cents for cents, _ in made] == [fee, -fee]
    assert made == payments(server(released, names[0]))


def begin(sf: Any, deployment: str) -> Any:
    kit = TestKit(KIT_APP)
    kit._run = server(sf, deployment).call
    kit.send("t/w", "x", "go")
    return kit


@packages(3)
@pytest.mark.parametrize("version", [1, 2])
def test_a_retry_keeps_the_version(packages: tuple[Any, ...], version: int) -> None:
    kit = begin(packages[0], "first" if version == 1 else "second")
    kit._run = server(packages[1], "third").call
    kit.send("t/w", "x", Cancel(force=True))
    kit._run = server(packages[2], "third").call
    kit.retry("t/w", "x")
    assert kit.state("t/w", "x").status.version == str(version)
    kit.advance(DAY)
    assert [each.request.json for each in kit.requests("t/bank")] == [version * 1000]


@packages(2)
def test_a_run_waits_for_code_that_has_its_version(packages: tuple[Any, ...]) -> None:
    """Version 1 fits the run too. It could take the run, if a package did not understand the number."""
    kit, sf = begin(packages[0], "second"), packages[1]
    kit._run = plans(sf, 3000, {1: 1000}, version=3).call
    with pytest.raises(sf.workflow.Misfit, match="the run is of version 2, which this code lacks"):
        kit.advance(DAY)
    assert not kit.requests("t/bank")

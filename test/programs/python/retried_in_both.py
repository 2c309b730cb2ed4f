"""Random sagas are retried while servers of a release run beside today's. Both get each call, and no step may get two keys."""

import os
import random
from typing import Any

import pytest
import released.workflow
import sagas_released
import sagas_today
from statefun_kafka.testing import TestKit

SEEDS = pytest.mark.parametrize("seed", range(int(os.environ.get("STATEFUN_TEST_SEEDS", "10"))))


class Servers(TestKit):
    """Gives a Retry to one of the packages, and each other call to both. Some calls pass a server by, so that its cache is behind."""

    def __init__(self, tree: Any, service: Any, seed: int, *, release_retries: bool) -> None:
        self.today, self.released = sagas_today.application(tree, service), sagas_released.application(tree, service)
        super().__init__(self.today, seed=seed)
        self.release_retries, self.chance = release_retries, random.Random(seed)

    def _run(self, body: bytes) -> bytes:
        if b"workflow/Retry" in body:
            return (self.released if self.release_retries else self.today).call(body)
        if b'{"format":4,' in body:
            return self.in_format_4(body)
        answer = self.released.call(body)
        if b"t/desk" not in body[:64] and self.chance.random() < 0.8:
            assert self.today.call(body) == answer
        return answer

    def in_format_4(self, body: bytes) -> bytes:
        """The release refuses the run, so a worker repeats the call until a new server gets it. Only an ended run can be asked."""
        answer = self.today.call(body)
        try:
            other = self.released.call(body)
        except released.workflow.Misfit as error:
            if "upgrade the package" not in str(error):
                raise
        else:
            assert other == answer
        return answer


@SEEDS
def test_a_run_that_the_release_has_retried_keeps_its_keys(seed: int) -> None:
    """The faults of the service do not count, because the release makes them."""
    sagas_today.faults_of(seed, lambda tree, service: Servers(tree, service, seed, release_retries=True))


@SEEDS
def test_the_release_gives_no_other_key_in_a_run_that_today_has_retried(seed: int) -> None:
    assert sagas_today.faults_of(seed, lambda tree, service: Servers(tree, service, seed, release_retries=False)) == []

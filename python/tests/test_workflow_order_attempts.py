"""A retry may give the failed step other arguments, but none whose work another use has done."""

import pytest
from test_workflow import MINUTE, Go, out

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Failed, Misfit, Workflow, same_steps


class Shop:
    """A run that pays for articles, in turn or in a gather. The first attempt for the article "bad" fails."""

    def __init__(self, articles, error=Failed, limit=0):
        self.paid, self.errors, self.limit = [], [error("refused")], limit
        self.kit = TestKit(self.app(articles))
        self.kit.send("t/w", "x", Go())

    def app(self, articles, *earlier):
        app = sf.App("t")

        @app.step
        def pay(article: str) -> str:
            if article == "bad" and self.errors:
                raise self.errors.pop()
            self.paid.append(article)
            return article

        @app.workflow("w", earlier=earlier)
        async def code(wf: Workflow, go: Go) -> None:
            async def one(article):
                return await wf.run(pay, article)

            works = map(one, articles.split())
            wf.publish("out", " ".join(await wf.gather(*works, limit=self.limit) if self.limit else [await each for each in works]))

        return app

    def retry(self, *version):
        self.kit.deploy(self.app(*version))
        self.kit.retry("t/w", "x", accept_key_change=True)


@pytest.mark.parametrize("fixed", ["a new bad b", "a b bad", "a b", "a good b"])
def test_a_fix_may_put_another_use_in_the_place_of_the_failed_one(fixed):
    shop = Shop("a bad b")
    shop.retry(fixed)
    assert (shop.paid, out(shop.kit)) == (fixed.split(), [fixed])


@pytest.mark.parametrize(("before", "fixed", "limit"), [("a bad", "new a bad", 0), ("a bad b c", "a b c", 1), ("bad a b c", "a b c", 2)])
def test_a_retry_that_would_repeat_another_use_is_refused(before, fixed, limit, caplog):
    shop = Shop(before, limit=limit)
    with pytest.raises(ValueError, match="has refused"):
        shop.retry(fixed)
    assert "would repeat" in caplog.text or "gets other arguments" in caplog.text or "gets the arguments of" in caplog.text
    shop.retry(before)
    assert (sorted(shop.paid), out(shop.kit)) == (sorted(before.split()), [before])


def test_same_steps_accepts_the_repeat():
    shop = Shop("a bad b", limit=1)
    shop.retry("a b b", same_steps())
    assert shop.paid == ["a", "b", "b"]


@pytest.mark.parametrize("cached", [False, True])
def test_processes_with_two_orders_of_a_set_neither_lose_nor_repeat_a_use(cached):
    shop = Shop("bad a", OSError)
    shop.errors.append(OSError("refused"))
    kit = TestKit(first := shop.app("bad a"))
    first.names_mistakes = not cached
    kit.send("t/w", "x", Go())
    kit.deploy(shop.app("a bad"))
    with pytest.raises(Misfit, match="gets other arguments"):  # The second attempt would have the key of the first.
        kit.advance(MINUTE)
    assert shop.paid == []


def test_an_inserted_branch_does_not_make_kept_steps_run_twice():
    shop = Shop("a bad b c", limit=1)
    with pytest.raises(Misfit, match="would repeat"):
        shop.retry("a new bad b c")
    assert shop.paid == ["a", "b", "c", "new", "bad"]


def test_a_retry_takes_an_edit_of_the_arguments_behind_the_failure():
    shop = Shop("a bad b b", limit=1)
    shop.retry("a BAD B B")
    assert out(shop.kit) == ["a BAD B B"]

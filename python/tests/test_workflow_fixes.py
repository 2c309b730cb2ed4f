"""A failed step does not bind a retry to the old code, and keeps its idempotency key wherever a fix moves it."""

from collections import defaultdict

import pytest
from test_workflow import MINUTE, Go, Note, out

import statefun_kafka as sf
from statefun_kafka.testing import TestKit
from statefun_kafka.workflow import Failed, Workflow


class Shop:
    """Runs a script, in which a tuple is a gather and "pay:card@deposit" is pay.named("deposit") of "card". The card fails at first.

    A function in a script makes a further script of the result of a step.
    """

    def __init__(self, script):
        self.keys, self.is_down = defaultdict(list), True
        self.kit = TestKit(self.app(script))
        self.kit.send_all("t/w", "x", Go(), Note("signal"))
        self.kit.advance(MINUTE)
        assert self.state() == "failed"
        self.is_down = False

    def state(self):
        return self.kit.state("t/w", "x").ended.state

    def earlier(self, codes):
        return codes

    def app(self, *scripts):
        app = sf.App("t")

        def work(what: str) -> Note:
            self.keys[what].append(sf.step_key())
            if self.is_down and what.startswith("card"):
                raise Failed("no such customer")
            return Note(what)

        @app.step
        def look() -> list[int]:
            return [0, 5]

        steps = {name: app.step(name)(work) for name in ("find", "create", "pay")}

        async def play(wf, script):
            for each in script.split() if isinstance(script, str) else script:
                if isinstance(each, tuple):
                    await wf.gather(*(play(wf, branch) for branch in each))
                elif callable(each):
                    await play(wf, each(await wf.run(look)))
                elif each == "stamp":
                    wf.publish("out", str(wf.now()))
                elif each in ("sleep", "receive"):
                    await (wf.sleep(MINUTE) if each == "sleep" else wf.receive(Note))
                elif each.startswith("publish"):
                    wf.publish("out", each)
                else:
                    use, _, label = each.partition("@")
                    name, _, what = use.partition(":")
                    wf.show((await wf.run(steps[name].named(label or name), what or name)).text.upper())

        def code_for(script):
            async def code(wf: Workflow, go: Go) -> None:
                await play(wf, script)

            return code

        newest, *earlier = map(code_for, scripts)
        app.workflow("w", signals=[Note], version=len(scripts), earlier=self.earlier(earlier))(newest)
        return app

    def retry(self, *scripts, **options):
        """Returns how often each step has run, after checking that each has one key of its own."""
        self.kit.deploy(self.app(*scripts))
        self.kit.retry("t/w", "x", **options)
        assert self.state() == ("failed" if self.is_down else "done")
        assert len({key for keys in self.keys.values() for key in keys}) == len(self.keys) + options.get("new_key", 0)
        assert options.get("new_key") or all(len(set(keys)) == 1 for keys in self.keys.values())
        return {what: len(keys) for what, keys in self.keys.items()}


@pytest.mark.parametrize("keeps_old_code", [False, True])
@pytest.mark.parametrize("past", ["", "find", "sleep", "receive", "publish", "find publish"])
@pytest.mark.parametrize("added", ["create", "pay:create"])
def test_a_fix_may_add_a_step_before_the_failed_one(past, added, keeps_old_code):
    shop = Shop(old := f"{past} pay:card")
    ran = shop.retry(f"{past} {added} pay:card", *[old] * keeps_old_code)
    assert ran == {"card": 2, "create": 1} | ({"find": 1} if "find" in past else {})
    assert out(shop.kit) == ["publish"] * ("publish" in past)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ([("pay:card", "find publish find:more")], [("create pay:card", "find publish find:more")]),
        ([("find publish receive find:more", "pay:card")], ["create", ("find publish receive find:more", "pay:card")]),
        ([("find pay:card", "find:more publish")], [("find create pay:card", "find:more publish")]),
        ("find find:more publish pay:card", "find find:more create publish pay:card"),
    ],
)
def test_what_has_succeeded_beside_the_failed_step_does_not_repeat(old, new):
    shop = Shop(old)
    assert (shop.retry(new), out(shop.kit)) == ({"card": 2, "create": 1, "find": 1, "more": 1}, ["publish"])


@pytest.mark.parametrize("new", ["create find publish pay:card", "find create pay:card", "find create publish:other pay:card"])
def test_a_fix_has_to_fit_the_steps_that_have_succeeded(new, caplog):
    shop = Shop(old := "find publish pay:card")
    with pytest.raises(ValueError, match="has refused"):
        shop.retry(new)
    assert "fits no version" in caplog.text
    assert shop.retry(new, old) == {"find": 1, "card": 2}


@pytest.mark.parametrize("new", ["find:other create pay:card", "find create"])
def test_old_code_stays_if_it_matches_the_past_better_or_alone_has_the_failed_step(new):
    assert Shop(old := "find pay:card").retry(new, old) == {"find": 1, "card": 2}


def test_a_fix_of_the_failed_arguments_wins_over_the_old_code_and_gets_another_key():
    assert Shop("pay:card").retry("pay:cash", "pay:card", accept_key_change=True) == {"card": 1, "cash": 1}


@pytest.mark.parametrize("step", [None, "run find"])
@pytest.mark.parametrize("new", ["find pay:card@deposit pay:rest", "find create pay:card@deposit", ["find", ("create", "pay:card")]])
def test_a_step_keeps_its_key_under_a_new_name_and_in_a_new_branch(new, step):
    assert Shop("find pay:card").retry(new, step=step, accept_key_change=bool(step))["card"] == 2


@pytest.mark.parametrize("new_key", [False, True])
def test_a_key_follows_its_step_through_two_fixes(new_key):
    shop = Shop("pay:card")
    shop.is_down = True
    shop.retry("pay:one pay:card")
    shop.is_down = False
    assert shop.retry("pay:one pay:two pay:card", new_key=new_key) == {"card": 3, "one": 1, "two": 1}


@pytest.mark.parametrize("step", [None, "run find"])
@pytest.mark.parametrize(("old", "new"), [("pay:card@a", "pay:card@b"), ("pay:card@a", "pay:card"), ("pay:card", "pay:card2@b")])
def test_a_step_that_may_be_the_attempted_one_needs_a_new_key(old, new, step, caplog):
    shop = Shop(f"find {old}")
    with pytest.raises(ValueError, match="has refused"):
        shop.retry(f"find {new}", step=step)
    assert "may be that step with another idempotency key" in caplog.text
    shop.kit.retry("t/w", "x", step=step, new_key=True, accept_key_change=bool(step))
    assert shop.state() == "done"


def unpacks(rows):
    _, second = rows
    return second


def takes_apart(rows):
    for _ in range(100_000):
        if not (rows := rows[1:]):
            return True
    pytest.fail("a while loop would never end")


CHECKS = {
    "false": lambda rows: not rows[0],
    "sum": lambda rows: f"{round(100 + rows[1] * 1.2):.2f}",
    "several": lambda rows: rows[1] > 1 and rows[0] == 0 and 5 in rows and len(rows) == 2,
    "unpacks": unpacks,
    "loop": takes_apart,
}


@pytest.mark.parametrize("keeps_old_code", [False, True])
@pytest.mark.parametrize("rest", ["create pay:card", "create pay:card@deposit", "pay:create pay:card", [("create", "pay:card")]])
@pytest.mark.parametrize("check", CHECKS)
def test_a_fix_may_use_the_result_of_its_new_step(check, rest, keeps_old_code):
    fix = [lambda rows: rest if CHECKS[check](rows) else ""]
    assert Shop("pay:card").retry(fix, *["pay:card"] * keeps_old_code) == {"card": 2, "create": 1}


@pytest.mark.parametrize("check", [lambda rows: rows[0], lambda rows: not rows[0], lambda rows: rows is None])
def test_a_retry_is_refused_if_a_new_result_decides_which_use_is_the_attempted_one(check, caplog):
    shop = Shop("pay:card")
    with pytest.raises(ValueError, match="has refused"):
        shop.retry([lambda rows: "pay:fee" if check(rows) else "", "pay:card"])
    assert "each new use of its function a name" in caplog.text
    assert shop.retry([lambda rows: "pay:fee@fee" if check(rows) else "", "pay:card"])["card"] == 2


def test_a_new_step_does_not_repeat_a_passed_one_by_changing_its_time():
    shop = Shop(old := "stamp pay:card")
    shop.retry("create stamp pay:card", old)
    assert len(out(shop.kit)) == 1


@pytest.mark.parametrize(("earlier", "outcome"), [([], "it gets another key"), (["pay:card"], "it takes the earlier code")])
def test_a_retry_says_if_it_finds_no_way_to_an_attempted_step(earlier, outcome, caplog):
    Shop("pay:card").retry([lambda rows: "pay:card" if type(rows) is list else ""], *earlier, accept_key_change=True)
    assert 'no way through the changed code to "run pay"' in caplog.text
    assert outcome in caplog.text

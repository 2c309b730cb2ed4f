"""Random operations on a Map equal those on a plain dict, however the messages are batched."""

import copy
import random
from dataclasses import dataclass, field
from types import SimpleNamespace

import pytest

import statefun_kafka as sf
from statefun_kafka.testing import TestKit

KEYS = {
    str: ["", "\x01", "a", "a\x01", "a\x02", "aa", "ab", "b", "c", "é", "\uff5e", "😀", "z" * 127],
    int: [-(2**63), *range(-11, 12, 2), 2**63 - 1],
    tuple[str, int]: [(text, n) for text in ("", "a", "a\x02", "ab") for n in (-1, 0, 9, 10)],
}


class Model(dict):
    def get_many(self, keys):
        return {key: self[key] for key in keys if key in self}

    def discard(self, key):
        self.pop(key, None)

    def range(self, start, stop, limit, reverse, prefix):
        keys = [key for key in self if (start is None or start <= key) and (stop is None or key < stop)]
        return [(key, self[key]) for key in sorted(keys, reverse=reverse) if prefix is None or key[: len(prefix)] == prefix][:limit]


def random_range(chance, keys):
    def bound(often):
        key = chance.choice(keys)
        return None if chance.random() > often else key if isinstance(key, int) else key[: chance.randint(1, 2)]

    prefix = None if isinstance(keys[0], int) else bound(0.2)
    return {"start": bound(0.4), "stop": bound(0.4), "limit": chance.randrange(6), "reverse": chance.random() < 0.5, "prefix": prefix}


def drain(entries, bounds):
    """Takes entries one at a time, so that they are read ahead."""
    for _ in range(2 * bounds["limit"]):
        for key, value in entries.range(**bounds | {"limit": 1}):
            entries.discard(key)
            yield key, value


def operate(ctx, seed, keys, new_map, new_state):
    """Does what the seed says, and yields what it reads."""
    chance = random.Random(seed)
    for _ in range(chance.randint(1, 6)):
        name, key, n = chance.choice(["one", "one", "two"]), chance.choice(keys), chance.randrange(100)
        entries = getattr(ctx.state, name)
        if n < 25:
            entries.update({each: [n] for each in chance.sample(keys, 10 if n < 6 else 2)})
        elif n < 35:
            entries.discard(key)
        elif n < 40:
            yield entries.pop(key, None)
        elif n < 47:
            entries.setdefault(key, []).append(n)
        elif n < 54:
            yield key in entries, entries.get(key)
        elif n < 60:
            yield entries.get_many(chance.sample(keys, 4))
        elif n < 82:
            found = entries.range(**random_range(chance, keys))
            yield found
            if found and n < 70:
                found[-1][1].append(n)
                del entries[found[0][0]]
        elif n < 94:
            yield from drain(entries, random_range(chance, keys))
        elif n == 94:
            entries.clear()
        elif n == 95:
            setattr(ctx.state, name, new_map({key: [n]}))
        elif n == 96:
            ctx.state = new_state()
        elif n == 97:
            ctx.forget()
        else:
            raise sf.InvalidMessage("it is drawn")


class ModelContext:
    def __init__(self):
        self.forget()

    def forget(self):
        self.state = SimpleNamespace(one=Model(), two=Model())


@pytest.mark.parametrize("kind", KEYS)
@pytest.mark.parametrize("seed", range(4))
def test_a_map_equals_a_sorted_dict(kind, seed):
    app, keys = sf.App("test"), KEYS[kind]

    @dataclass
    class State:
        one: sf.Map[kind, list[int]] = field(default_factory=sf.Map)
        two: sf.Map[kind, list[int]] = field(default_factory=sf.Map)

    def prefetch(message):
        chance = random.Random(message)
        return {"one": [chance.choice(keys), sf.Range(**random_range(chance, keys))]}

    @app.function(prefetch=prefetch if seed % 2 else None)
    def f(ctx: sf.Context[State], message: int) -> None:
        ctx.publish("out", " ".join(map(repr, operate(ctx, message, keys, sf.Map, State))))

    kit, model = TestKit(app, seed=seed if seed % 4 != 3 else None, keep_dead_letters=True), ModelContext()
    for first in range(seed * 100, seed * 100 + 100, 20):
        expected = []
        for message in range(first, first + 20):
            before = copy.deepcopy(model)
            try:
                expected.append(" ".join(map(repr, operate(model, message, keys, Model, lambda: ModelContext().state))))
            except sf.InvalidMessage:
                model = before
        kit.send_all(f, "a", *range(first, first + 20))
        assert [each.value for each in kit.published("out")] == expected
        assert {name: kit.entries(f, "a", name) for name in ("one", "two")} == vars(model.state)

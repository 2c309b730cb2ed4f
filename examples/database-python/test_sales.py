from datetime import timedelta
from pathlib import Path

import pytest
from sales import Sale, app, connect, store_sales
from statefun_kafka.testing import TestKit


@pytest.mark.parametrize("seed", range(3))
def test_each_sale_counts_once_even_if_it_is_days_late(seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    kit = TestKit(app, seed=seed, repeat=True)
    first_day = kit.now
    with kit.hold(store_sales):  # so that it gets several records at once
        for _ in range(24):
            kit.produce("sales", Sale(100), key="oslo")
    for _ in range(2):
        kit.advance(timedelta(days=3))
        kit.produce("sales", Sale(1), key="oslo", timestamp=first_day)
    kit.advance(timedelta(seconds=1))
    for result in kit.published("days"):
        kit.produce("days", result.value, key=result.key)
    with connect() as db:
        assert db.execute("SELECT count(*) FROM sales").fetchall() == [(26,)]
        assert db.execute("SELECT day, sum(cents) FROM days GROUP BY day").fetchall() == [("2000-01-01", 2402)]

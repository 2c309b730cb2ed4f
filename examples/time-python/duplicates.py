"""Passes each payment on once, however often it is written within a day. The key is the account."""

from dataclasses import dataclass, field
from datetime import timedelta
from typing import Annotated

import statefun_kafka as sf

app = sf.App("duplicates", backlog_order="time")
WITHIN = timedelta(days=1)


@dataclass
class Account:
    seen: Annotated[sf.Map[str, bool], sf.State(expire_after_write=WITHIN)] = field(default_factory=sf.Map)


@app.function(topic="payments", prefetch=lambda payment_id: {"seen": [payment_id]})
async def account(ctx: sf.Context[Account], payment_id: str) -> None:
    if payment_id not in ctx.state.seen:
        ctx.state.seen[payment_id] = True
        ctx.publish("unique", payment_id)

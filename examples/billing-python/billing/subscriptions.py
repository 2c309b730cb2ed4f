"""One address for each customer. It counts usage, and opens an invoice on the first of each month in the customer's time zone."""

from dataclasses import dataclass, field
from datetime import datetime
from zoneinfo import ZoneInfo, available_timezones

import statefun_kafka as sf

from . import invoices, reports
from .core import PLANS, app, tenant_of
from .messages import Cancel, InvoiceChanged, OpenInvoice, Subscribe, Usage

ZONES = available_timezones()


@dataclass
class Subscription:
    plan: str | None = None
    zone: str = "UTC"
    due: datetime | None = None
    units: int = 0
    later: dict[datetime, int] = field(default_factory=dict)  # units of later periods, by the end of the period
    invoices: int = 0
    unpaid: dict[str, int] = field(default_factory=dict)
    paid: int = 0
    seen: list[str] = field(default_factory=list)  # the last events, because a producer may write one twice


@dataclass
class EndPeriod:
    due: datetime


# With times_out, months end also while an invoice is stuck.
@app.function(topic="usage", web=[Subscribe, Cancel], read=["plan", "due", "units", "unpaid"], times_out=["invoicing"])
async def subscription(ctx: sf.Context[Subscription], message: Usage | Subscribe | Cancel | EndPeriod | InvoiceChanged) -> None:
    state = ctx.state
    match message:
        case Usage(event, units) if event not in state.seen:
            state.seen = [*state.seen[-19:], event]
            count(ctx, units)
            ctx.send(reports.tenant, tenant_of(ctx.id), message)
        case Subscribe(plan, zone) if plan not in PLANS or zone not in ZONES:
            ctx.reply(sf.Answer(status=422, json={"error": "unknown plan or zone"}))
        case Subscribe() if state.plan:
            ctx.reply(sf.Answer(status=409, json={"error": "already subscribed"}))
        case Subscribe(plan, zone):
            state.plan, state.zone = plan, zone
            begin_period(ctx, ctx.now())
            ctx.publish("mails", {"kind": "welcome"})
            ctx.reply(sf.Answer(status=201, json={"plan": plan}))
        case Cancel() if state.plan:
            end_past_periods(ctx, state.plan)  # after an outage, the cancellation may come before their timers
            ctx.cancel("end")
            state.units, state.later = state.units + sum(state.later.values()), {}
            end_period(ctx, state.plan)
            state.plan = state.due = None
            ctx.publish("mails", {"kind": "goodbye"})
            ctx.reply(sf.Answer(status=204))
        case Cancel():
            ctx.reply(sf.Answer(status=404, json={"error": "not subscribed"}))
        case EndPeriod(due) if state.plan and due == state.due:  # a message that was due already arrives although it is cancelled
            end_past_periods(ctx, state.plan)
        case InvoiceChanged(invoice, status, cents):
            state.unpaid.pop(invoice, None)
            if status in ("open", "uncollectible"):
                state.unpaid[invoice] = cents
            state.paid += cents if status == "paid" else 0
            ctx.publish("customers", {"unpaid": sum(state.unpaid.values()), "paid": state.paid})  # for questions over all customers


def count(ctx: sf.Context[Subscription], units: int) -> None:
    """In a backlog, the usage of later months comes before the timer that ends this month."""
    state = ctx.state
    if state.due and state.due <= ctx.now():
        end = end_of_month(ctx.now(), state.zone)
        state.later[end] = state.later.get(end, 0) + units
    else:
        state.units += units


def end_of_month(time: datetime, zone: str) -> datetime:
    day = time.astimezone(ZoneInfo(zone))
    return datetime(day.year + day.month // 12, day.month % 12 + 1, 1, tzinfo=day.tzinfo)


def end_past_periods(ctx: sf.Context[Subscription], plan: str) -> None:
    """Each period begins where the one before has ended, so an outage leaves out no month."""
    while (due := ctx.state.due) and due <= ctx.now():
        end_period(ctx, plan)
        begin_period(ctx, due)


def begin_period(ctx: sf.Context[Subscription], start: datetime) -> None:
    state = ctx.state
    state.due = due = end_of_month(start, state.zone)
    state.units += state.later.pop(due, 0)
    ctx.cancel("end")
    ctx.send(subscription, ctx.id, EndPeriod(due), at=due, token="end")


def end_period(ctx: sf.Context[Subscription], plan: str) -> None:
    state = ctx.state
    fee, price = PLANS[plan]
    state.invoices += 1
    invoice, net = f"{ctx.id}:{state.invoices}", fee + price * state.units
    ctx.send(invoices.invoicing, invoice, OpenInvoice(ctx.id, net))
    ctx.publish("ledger", {"kind": "closed", "invoice": invoice, "plan": plan, "units": state.units, "net": net})
    state.units = 0

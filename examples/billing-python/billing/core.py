"""The application, its services and its prices."""

from datetime import timedelta

import statefun_kafka as sf

app = sf.App("billing", backlog_order="arrival")  # it talks to customers and services, so it goes by the clock

tax = app.service("tax", url="${TAX_URL:-http://127.0.0.1:8001/}", per_second=20, give_up_after=timedelta(hours=12))
pay = app.service("pay", url="${PAY_URL:-http://127.0.0.1:8001/}", per_second=20, give_up_after=timedelta(hours=12))

PLANS = {"basic": (900, 2), "pro": (4900, 1), "enterprise": (60_000, 1)}  # cents for a month, and for a unit


def tenant_of(customer: str) -> str:
    """The id of a customer is TENANT:NAME."""
    return customer.partition(":")[0]

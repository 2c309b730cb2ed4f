"""What a server tells workers of its code, and the warning about a route without tokens."""

import asyncio
import json
from dataclasses import dataclass

import pytest

import statefun_kafka as sf
from statefun_kafka._app.declarations import REQUEST, listing, wiring
from statefun_kafka._app.module import Addresses, write


@dataclass
class Item:
    name: str


@dataclass
class Paid:
    cents: int


def shop(app=None, *, service="bank", url="https://bank.example.com", step="charge", helper="helper", **inputs):
    app = app or sf.App("shop")
    app.service(service, url=url, headers={"X-Key": "secret"})

    @app.step(step)
    def charge() -> None: ...

    @app.function(**{"topic": {"items": Item}} | inputs)
    def cart(ctx: sf.Context, message: Item | Paid | sf.Tick) -> None: ...

    @app.function(helper)
    def without_inputs(ctx: sf.Context, message: Item) -> None: ...

    return app


@pytest.mark.parametrize("change", [{}, {"topic": {"staging-items": Item}}, {"url": "https://sandbox.example.com"}, {"helper": "other"}])
def test_the_digest_is_the_same_in_each_environment_and_version_of_the_package(change):
    assert wiring(shop(**change)) == "wda9137dd4a62847a"


@pytest.mark.parametrize(
    "change", [{"topic": {"items": Item, "payments": Paid}}, {"web": [Paid]}, {"cron": "0 0 * * *"}, {"step": "pay"}, {"service": "mail"}]
)
def test_the_digest_changes_with_what_needs_a_new_module(change):
    assert wiring(shop(**change)) != wiring(shop())


def test_the_listing_has_no_secrets():
    app = sf.App("shop", registry="https://user:secret@registry.example.com")
    listed = listing(shop(app, url="https://bank.example.com/secret")).decode()
    assert "secret" not in listed
    assert "https://bank.example.com/#" in listed


def test_asgi_sends_the_digest_of_the_module_though_functions_are_declared_after_the_route():
    app, sent = sf.App("shop"), asyncio.Queue()
    route = sf.asgi(app, open=True)
    shop(app)

    async def receive():
        return {"type": "http.request", "body": REQUEST}

    asyncio.run(route({"type": "http", "method": "POST", "headers": []}, receive, sent.put))
    digest = dict(sent.get_nowait()["headers"])[b"statefun-wiring"].decode()
    assert f"wiring: {digest}\n" in write(app, Addresses())
    assert json.loads(sent.get_nowait()["body"])["wiring"] == digest


def test_asgi_refuses_a_route_that_is_open_by_mistake(tmp_path):
    (tokens := tmp_path / "tokens").write_text("t" * 40)
    sf.asgi(shop(), open=True)
    sf.asgi(shop(), token_file=tokens)
    with pytest.raises(ValueError, match="give it token_file"):
        sf.asgi(shop())
    with pytest.raises(ValueError, match="give one of them"):
        sf.asgi(shop(), token_file=tokens, open=True)

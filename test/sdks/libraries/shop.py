"""Steps that use a database, for libraries_test.go. A start names the step that its run takes."""

import asyncio
import os
from uuid import UUID

import asyncpg
import django.conf
import pandas as pd
import pydantic
import statefun_kafka as sf
from django.db import connections, models
from statefun_kafka.workflow import Failed, Workflow

PORT = int(os.environ["DATABASE_PORT"])
DATABASE = {"ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": PORT, "USER": "postgres", "NAME": "postgres"}
django.conf.settings.configure(DATABASES={"default": DATABASE, "persistent": DATABASE | {"CONN_MAX_AGE": None}})
django.setup()

app = sf.App("shop", backlog_order="arrival")


class Database(models.Model):
    datname = models.TextField(primary_key=True)

    class Meta:
        app_label, db_table = "shop", "pg_database"


class Payment(pydantic.BaseModel):
    id: UUID


@app.step(attempts=1)
def blocking() -> bool:
    return all(Database.objects.using(each).exists() for each in connections)


@app.step(attempts=1)
async def awaiting() -> bool:
    return await Database.objects.aexists()


@app.step(attempts=1)
async def threaded() -> bool:
    return await asyncio.to_thread(Database.objects.exists)


@app.step(attempts=1)
async def pay() -> Payment:
    connection = await asyncpg.connect(host="127.0.0.1", port=PORT, user="postgres")
    try:
        return Payment(**await connection.fetchrow("select md5('')::uuid as id"))
    finally:
        await connection.close()


@app.step(attempts=1)
def total() -> int:
    return pd.Series([1, 2]).sum()


@app.step
def decline() -> None:
    raise Failed("declined")


@app.step(attempts=1000)
def insist() -> None:
    raise OSError("a long text " * 100)


@app.workflow(topic="orders", signals=[int])
async def order(wf: Workflow, step: str) -> None:
    try:
        wf.publish("out", repr(await wf.run(globals()[step])))
    except Failed as error:
        wf.publish("out", str(error))
        raise
    await wf.receive(int)


@app.function(topic="questions")
async def plain(ctx: sf.Context[None], message: str) -> None:
    ctx.publish("out", repr(await Database.objects.aexists()))

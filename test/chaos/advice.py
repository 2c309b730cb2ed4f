"""The steps that some trips take. Each attempt has another result, and notes in a file which result it was given."""

import asyncio
import json
import random
import secrets
from datetime import timedelta
from pathlib import Path

import statefun_kafka as sf
from statefun_kafka.workflow import Failed, Workflow

TIMEOUT = timedelta(seconds=10)
FAILS_ONE_IN = 20
PADDING = 4000  # bytes of each result, so that a dozen of them need several pages of a journal


class Adviser:
    def __init__(self, app: sf.App, file: Path) -> None:
        notes = file.open("ab", buffering=0)  # each line is one write, because two processes may append

        def attempt(trip: str, index: int, given: str, *, fails: bool) -> str:
            result = "" if fails else secrets.token_hex(6)
            note = {"trip": trip, "index": index, "key": sf.step_key(), "given": given, "result": result}
            notes.write(b"\n" + json.dumps(note).encode())
            if fails:
                raise RuntimeError("this attempt fails")
            return result + " " * PADDING

        @app.step(attempts=100, timeout=TIMEOUT)  # faults use attempts up too
        async def advise(trip: str, index: int, given: str) -> str:
            result = attempt(trip, index, given, fails=random.randrange(FAILS_ONE_IN) == 0)
            await asyncio.sleep(random.uniform(0, 0.03))
            return result

        @app.step(attempts=2, timeout=TIMEOUT)
        def refuse(trip: str, index: int, given: str) -> str:
            return attempt(trip, index, given, fails=True)

        self.advise, self.refuse = advise, refuse

    async def consult(self, wf: Workflow, steps: int, results: list[str], *, in_vain: bool) -> None:
        """Takes steps in a row, and adds their results to the list."""
        given = ""
        for index in range(steps):
            given = (await wf.run(self.advise, wf.id, index, given)).strip()
            results.append(given)
        if in_vain:
            try:
                await wf.run(self.refuse, wf.id, steps, given)
            except Failed:
                raise Failed("no advice") from None

"""Writes the pages of the Python API, which show the public names by task."""

import json
from pathlib import Path

PUBLIC = (Path(__file__).resolve().parents[2] / "python/tests/public_names.txt").read_text().split()

# The sections of each module's page. A public name without a section comes at the end.
TASKS = {
    "statefun_kafka": {
        "Declare functions": "App Topic Function",
        "Handle a message": "Context MessageInfo Address Headers Tick Value typename TOMBSTONE",
        "Keep state": "State Map Range Window",
        "Write to a database": "Record once",
        "Refuse or postpone a message": "InvalidMessage Busy",
        "Call services and answer web clients": "Service Request Answer WebRequest",
        "Use steps and workflows": "step_key StepFunction StepAttempt WorkflowFunction",
        "Serve functions": "serve asgi.asgi",
    },
    "statefun_kafka.workflow": {
        "Write a workflow": "Workflow Step",
        "Handle failures": "Failed Timeout Cancelled",
        "Exchange messages with a run": "Status Result Cancel Retry Restart Done Failure",
        "Change the code": "same_steps Misfit",
    },
    "statefun_kafka.client": {
        "Call functions": "Client",
        "Start and follow runs": "WorkflowHandle RunStatus RunInfo",
        "Handle errors": "ClientError Refused Unavailable Pending OutcomeUnknown RunCancelled",
        "Use asyncio": "AsyncClient AsyncWorkflowHandle",
    },
    "statefun_kafka.testing": {
        "Run functions in memory": "TestKit Deployment",
        "Check the results": "Record Response SentMessage SentRequest DeadLetter",
        "Test with a real worker": "local.LocalWorker",
        "Use asyncio": "AsyncTestKit",
    },
}

# Members that stay public because releases have them, although only the SDK needs them.
PLUMBING = {
    "App": {"call", "functions", "names"},
    "Function": {"head"},
    "MessageInfo": {"next_message", "passed_on", "random"},
    "Service": {"keys", "place"},
    "WorkflowFunction": {"head"},
}

# Programs get objects of these classes, and never call their constructors.
MADE_BY_THE_SDK = {"Context", "MessageInfo", "Service", "Step", "StepFunction", "Workflow", "WorkflowHandle", "AsyncWorkflowHandle"}

# The base of an exception says what catches it. Other classes show their inherited members instead.
TASKS_WITH_BASES = {"Refuse or postpone a message", "Handle failures", "Handle errors"}

# The list of public names lacks the attributes that only a constructor sets.
ATTRIBUTES = {"TestKit": {"now"}}

# What the manual's examples call the objects of a class.
VARIABLES = {"App": "app", "Client": "client", "Context": "ctx", "MessageInfo": "ctx.message", "TestKit": "kit", "Workflow": "wf"}


def public_names_in(parent: str) -> set[str]:
    return {name for owner, _, name in (path.rpartition(".") for path in PUBLIC) if owner == parent}


def entry(module: str, task: str, name: str) -> str:
    members = (public_names_in(f"{module}.{name}") | ATTRIBUTES.get(name, set())) - PLUMBING.get(name, set())
    options = {
        "filters": [f"^({'|'.join(sorted(members))})$"],
        "heading_level": 3,
        "merge_init_into_class": name not in MADE_BY_THE_SDK,
        "show_bases": task in TASKS_WITH_BASES,
        "show_root_heading": True,
    }
    return f"::: {module}.{name}\n    options: {json.dumps(options)}\n"


def page(module: str) -> str:
    sections = {task: names.split() for task, names in TASKS[module].items()}
    placed = {name.partition(".")[0] for names in sections.values() for name in names}
    if others := public_names_in(module) - placed:
        sections["Other names"] = sorted(others)
    parts = [f"# {module}\n\n::: {module}\n    options: {{members: false, show_root_toc_entry: false}}\n"]
    for task, names in sections.items():
        parts += [f"## {task}\n", *(entry(module, task, name) for name in names)]
    return "\n".join(parts)


def as_written(path: str) -> str:
    """Returns a name as programs write it, such as ctx.send for statefun_kafka.Context.send."""
    *_, owner, name = path.split(".")
    if owner[0].isupper():
        return f"{VARIABLES.get(owner, owner)}.{name}"
    return f"sf.{name}" if f"statefun_kafka.{name}" in PUBLIC and owner in ("statefun_kafka", name) else name

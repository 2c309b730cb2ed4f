"""Adapts the search of a site that Zensical has built."""

import json
import re
import sys
from pathlib import Path

import api

# Where the pinned version of Zensical sorts all results, before it takes the first ten.
SORT = "l.items.sort(ht(...s))"


def part_of(location: str) -> str:
    if location.startswith(("internals/", "contributing.html", "benchmark.html")):
        return "contributors"
    if location.startswith(("start/", "write/", "operate/", "change/", "examples.html")):
        return "guide"
    return "api" if location.startswith("api/") else "reference"


def adapt_index(file: Path, contents: str) -> None:
    """Titles rank first, so a page's title gets the subjects that the table of contents lists for it."""
    subjects = dict(re.findall(r"(?m)\]\(([\w/-]+)\.md\)(: .*)$", contents))
    index = json.loads(file.read_bytes())
    for section in index["items"]:
        section["part"] = part_of(section["location"])
        section["title"] += subjects.get(section["location"].removesuffix(".html"), "")
        anchor = section["location"].partition("#")[2]
        if anchor.startswith("statefun_kafka."):
            section["title"] = api.as_written(anchor)
    file.write_text(json.dumps(index, separators=(",", ":")))


def add_ranking(worker: Path) -> None:
    code = worker.read_text(encoding="utf-8")
    if code.count(SORT) != 1:
        sys.exit(f"Zensical's {worker.name} has changed: set SORT in {__file__} to the expression that sorts its results")
    ranking = Path(__file__).with_name("ranking.js").read_text(encoding="utf-8")
    worker.write_text(ranking + code.replace(SORT, f"rank({SORT})"), encoding="utf-8")


def adapt(site: Path, contents: str) -> None:
    adapt_index(site / "search.json", contents)
    (worker,) = site.glob("assets/javascripts/workers/search.*.js")
    add_ranking(worker)

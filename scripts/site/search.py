"""Adapts the search of a site that Zensical has built."""

import json
import re
import sys
import tomllib
from pathlib import Path

import api

# Where the pinned version of Zensical sorts all results, before it takes the first ten.
SORT = "l.items.sort(ht(...s))"
# Where it demands all words of a query, so that one word which the manual does not use hides every result.
ALL_WORDS = 'Yt(n,"and",'


def part_of(location: str) -> str:
    if location.startswith(("internals/", "contributing.html", "benchmark.html")):
        return "contributors"
    if location.startswith(("start/", "write/", "operate/", "change/", "examples.html")):
        return "guide"
    return "api" if location.startswith("api/") else "reference"


def add_keywords(sections: dict[str, dict[str, str]]) -> None:
    file = Path(__file__).with_name("keywords.toml")
    for page, anchors in tomllib.loads(file.read_text(encoding="utf-8")).items():
        for anchor, keywords in anchors.items():
            location = f"{page}.html" if anchor == "top" else f"{page}.html#{anchor}"
            if location not in sections:
                sys.exit(f"{file} names {location}, which the site does not have")
            sections[location]["keywords"] = keywords  # for the ranking
            sections[location]["text"] += f" <p>Keywords: {keywords}</p>"  # Zensical searches no field of ours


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
        elif section["location"].startswith("api/go/"):
            section["title"] = re.sub(r"^Context\.", "ctx.", section["title"])
    add_keywords({section["location"]: section for section in index["items"]})
    file.write_text(json.dumps(index, separators=(",", ":")))


def add_ranking(worker: Path) -> None:
    code = worker.read_text(encoding="utf-8")
    if code.count(SORT) != 1 or code.count(ALL_WORDS) != 1:
        sys.exit(f"Zensical's {worker.name} has changed: set SORT and ALL_WORDS in {__file__} to its new expressions")
    code = code.replace(ALL_WORDS, ALL_WORDS.replace("and", "or"))
    ranking = Path(__file__).with_name("ranking.js").read_text(encoding="utf-8")
    worker.write_text(ranking + code.replace(SORT, f"rank({SORT})"), encoding="utf-8")


def adapt(site: Path, contents: str) -> None:
    adapt_index(site / "search.json", contents)
    (worker,) = site.glob("assets/javascripts/workers/search.*.js")
    add_ranking(worker)

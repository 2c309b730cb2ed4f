"""Builds the manual as a site. make docs runs this file with the pinned tools.

The pages are written to be read in the repository. So Zensical gets a copy, in which links and
escapes are adapted and code stands in tabs, and to which the pages of the APIs are added.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import api
import search
import tabs

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
DOCS = ROOT / "docs"

# The files outside docs/ that the site has, with their names in the site.
OTHER_PAGES = {
    ROOT / "CHANGELOG.md": "changelog.md",
    ROOT / "CONTRIBUTING.md": "contributing.md",
    ROOT / "SECURITY.md": "vulnerabilities.md",
    ROOT / "adapters/javascript/README.md": "javascript.md",
    ROOT / "charts/statefun-kafka/README.md": "chart.md",
    ROOT / "examples/README.md": "examples.md",
    ROOT / "test/bench/README.md": "benchmark.md",
}

NOT_SEARCHED = "---\nsearch: {exclude: true}\n---\n"
LINK = re.compile(r"\[((?:[^\[\]]|\[[^\[\]]*\])+)\]\(([\w./-]+)(#[^)]*)?\)")
NOT_ON_SITE = re.compile(r"(?s)<!-- not on the site -->.*?\n\n")
CODE_BLOCK = re.compile(r"(?ms)(^ *```.*?^ *```$)")


def site_path(file: Path) -> str | None:
    """Returns the path of a file in the site, or None if the site does not have the file."""
    return str(file.relative_to(DOCS)) if file.is_relative_to(DOCS) else OTHER_PAGES.get(file)


def adapt_link(page: Path, link: re.Match[str], source_url: str) -> str:
    text, file, anchor = link.groups("")
    target = (page.parent / file).resolve()
    if not target.exists():
        sys.exit(f"{page} links to {file}, which does not exist")
    if path := site_path(target):
        folder = page.parent if page.is_relative_to(DOCS) else DOCS
        return f"[{text}]({os.path.relpath(DOCS / path, folder)}{anchor})"
    path = str(target.relative_to(ROOT))
    if source_url:
        return f"[{text}]({source_url.rstrip('/')}/{path}{anchor})"
    return f"`{path}`" if text.strip("`/") in (path, target.name) else f"{text} (`{path}`)"


def adapt_prose(page: Path, text: str, source_url: str) -> str:
    text = LINK.sub(lambda link: adapt_link(page, link, source_url), text)
    # GitHub needs these backslashes, and Python-Markdown would show them.
    text = re.sub(r"`[^`\n]+`", lambda code: code[0].replace("\\|", "|"), text)
    return re.sub(r"\\([<$~])", lambda escaped: f"&#{ord(escaped[1])};", text)


def adapt_page(page: Path, source_url: str) -> str:
    parts = CODE_BLOCK.split(NOT_ON_SITE.sub("", page.read_text(encoding="utf-8")))
    text = "".join(part if i % 2 else adapt_prose(page, part, source_url) for i, part in enumerate(parts))
    text = tabs.adapt(text)
    return NOT_SEARCHED + text if text.startswith("# Changelog\n") else text


def menu(index: str, go_pages: list[str]) -> list[object]:
    entries: list[object] = ["README.md"]
    for section in index.split("\n## ")[1:]:
        entries.append({section.splitlines()[0]: [{title: file} for title, file, _ in LINK.findall(section)]})
    entries.insert(-1, {"Go API": go_pages})
    entries.insert(-1, {"Python API": [f"api/{module}.md" for module in api.TASKS]})
    return entries


def write_go_api(pages: Path) -> list[str]:
    """Writes a page for each public package in and below sf, and returns their paths in the site."""
    folder = pages / "api/go"
    folder.mkdir()
    if subprocess.call(["go", "run", ".", ROOT, folder], cwd=HERE / "goapi") != 0:
        sys.exit("the pages of the Go API were not written: mend what is reported above")
    return sorted(str(page.relative_to(pages)) for page in folder.iterdir())


def stage(folder: Path, source_url: str) -> None:
    """Writes the pages and the settings that Zensical reads."""
    pages = folder / "docs"
    shutil.copytree(DOCS, pages)
    for page in [*DOCS.rglob("*.md"), *OTHER_PAGES]:
        (pages / str(site_path(page))).write_text(adapt_page(page, source_url), encoding="utf-8")
    (pages / "api").mkdir()
    for module in api.TASKS:
        (pages / f"api/{module}.md").write_text(api.page(module))
    shutil.copy(HERE / "site.css", pages)
    shutil.copy(HERE / "docstrings.py", folder)
    nav = json.dumps(menu(adapt_page(DOCS / "README.md", source_url), write_go_api(pages)))
    (folder / "mkdocs.yml").write_text(f"{(HERE / 'mkdocs.yml').read_text()}nav: {nav}\n")


def main() -> None:
    parser = argparse.ArgumentParser(description="Build the manual as a site.")
    parser.add_argument("site", type=Path, help="folder for the site; an earlier site there is replaced")
    parser.add_argument("--source-url", default="", help="URL of the repository's top folder; without it, source files are only named")
    arguments = parser.parse_args()
    if arguments.site.exists() and not (arguments.site / "api/statefun_kafka.html").exists():
        parser.error(f"{arguments.site} exists and is not an earlier site: delete it, or name another folder")
    with tempfile.TemporaryDirectory() as folder:
        stage(Path(folder), arguments.source_url)
        environment = os.environ | {"PYTHON_SOURCE": str(ROOT / "python/src")}
        if subprocess.call([sys.executable, "-m", "zensical", "build", "--strict"], cwd=folder, env=environment) != 0:
            sys.exit("the site was not built: mend what Zensical reports above")
        search.adapt(Path(folder) / "site", (DOCS / "README.md").read_text(encoding="utf-8"))
        if arguments.site.exists():
            shutil.rmtree(arguments.site)
        shutil.copytree(Path(folder) / "site", arguments.site)


if __name__ == "__main__":
    main()

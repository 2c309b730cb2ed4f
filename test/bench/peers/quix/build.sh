#!/usr/bin/env bash
# Gets Quix Streams from PyPI into the user's cache.
# Exit code 3 and a last line that names it: a tool is missing.
set -eu
cache=${XDG_CACHE_HOME:-$HOME/.cache}/statefun-kafka-bench/quix
requirements=$(dirname "$0")/requirements.txt
command -v python3 >/dev/null || { echo "python3 is not on this machine"; exit 3; }
if cmp -s "$requirements" "$cache/installed"; then exit 0; fi
[ -x "$cache/python/bin/pip" ] || python3 -m venv "$cache/python"
"$cache/python/bin/pip" install --quiet --disable-pip-version-check --requirement "$requirements"
cp "$requirements" "$cache/installed"

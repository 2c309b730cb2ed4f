#!/usr/bin/env bash
# Gets DBOS from PyPI into the user's cache, and finds PostgreSQL's server.
# Exit code 3 and a last line that names it: a tool is missing.
set -eu
cache=${XDG_CACHE_HOME:-$HOME/.cache}/statefun-kafka-bench/dbos
command -v python3 >/dev/null || { echo "python3 is not on this machine"; exit 3; }
# Debian keeps the server out of the PATH.
server=$(printf '%s\n' /usr/lib/postgresql/*/bin/postgres | sort -V | tail -1)
[ -x "$server" ] || server=$(command -v postgres) ||
  { echo "PostgreSQL's server is not on this machine (on Debian, install the package postgresql)"; exit 3; }
mkdir -p "$cache"
dirname "$(realpath "$server")" > "$cache/postgresql"
[ -x "$cache/python/bin/pip" ] || python3 -m venv "$cache/python"
"$cache/python/bin/pip" install --quiet --disable-pip-version-check \
  dbos==3.9.0 SQLAlchemy==2.1.10 psycopg-binary==3.3.11 confluent-kafka==2.16.2

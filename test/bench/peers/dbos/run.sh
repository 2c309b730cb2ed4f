#!/usr/bin/env bash
# Runs a new PostgreSQL with its default settings, and the workflow of chain.py on it, until SIGTERM.
set -eu
cache=${XDG_CACHE_HOME:-$HOME/.cache}/statefun-kafka-bench/dbos
here=$(cd "$(dirname "$0")" && pwd)
bin=$(cat "$cache/postgresql")
# PostgreSQL refuses to run as root, and another user cannot enter BENCH_DIR. So the database has a folder of its own.
data=$(mktemp -d -t bench-postgresql-XXXXXX)
trap 'kill -TERM $(jobs -p) 2>/dev/null || true; wait; rm -rf "$data"' EXIT
trap 'exit 0' TERM INT
as=()
if [ "$(id -u)" = 0 ]; then
  chown nobody "$data"
  as=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups)
fi
cd "$data"
"${as[@]}" "$bin/initdb" --pgdata "$data" --username bench --auth trust --encoding UTF8 --no-locale --no-sync >/dev/null
# The server listens only on a socket in that folder, which other users cannot enter.
"${as[@]}" "$bin/postgres" -D "$data" -k "$data" -p 5432 -c listen_addresses= &
until grep -qs '^ready' postmaster.pid; do
  kill -0 $!
  sleep 0.1
done
"$cache/python/bin/python" "$here/chain.py" "postgresql://bench@/bench?host=$data&port=5432" &
wait -n || true
echo "DBOS or PostgreSQL ended by itself"
exit 1

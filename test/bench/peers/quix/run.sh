#!/usr/bin/env bash
# Runs a program of programs.py on the topics BENCH_IN and BENCH_OUT until SIGTERM.
# Setting, whose default is in ../../README.md: COMMIT_MS.
set -eu
exec "${XDG_CACHE_HOME:-$HOME/.cache}/statefun-kafka-bench/quix/python/bin/python" "$(dirname "$0")/programs.py"

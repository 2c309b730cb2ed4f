#!/usr/bin/env bash
# Runs Kafka Streams with exactly_once_v2 on the topics BENCH_IN and BENCH_OUT until SIGTERM. It needs no function beside it.
# With the argument "resident", it takes one application after another from its input.
# Settings, whose defaults are in ../../README.md: COMMIT_MS, BATCH_BYTES, CACHE_MIB, HEAP, COLLECTOR.
set -eu
cache=${XDG_CACHE_HOME:-$HOME/.cache}/statefun-kafka-bench/streams
exec java -Xms"${HEAP:-2g}" -Xmx"${HEAP:-2g}" -XX:+Use"${COLLECTOR:-Parallel}"GC -XX:-UseDynamicNumberOfCompilerThreads \
  -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$cache/classes:$cache/lib/*" CountStreams "$@"

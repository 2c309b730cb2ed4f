# The greeter on Redpanda: two workers of one group share the names, a Python function greets.
#
#   docker compose up --build            the greetings scroll by in the log of "greetings"
#   docker compose kill -s KILL worker-1 the other takes over; the counts go on without a gap
#   docker compose up -d worker-1        and gives half of them back
#   docker compose down -v               everything is gone
#
# The console is at http://localhost:9101, with the token `demo`. While worker-1 is dead, use http://localhost:9102.
# All ports are published on this machine's loopback only. Keep it so, because that token is no secret.
#
# With dashboards and alerts (Prometheus and Grafana, without a log-in):
#
#   docker compose --profile monitoring up --build
#   docker compose --profile monitoring down -v
#
# Grafana: http://localhost:3000. Prometheus: http://localhost:9099. Metrics of the workers: http://localhost:9101/metrics and
# http://localhost:9102/metrics. Kafka for programs on this machine: localhost:19092.
#
# The images have copies of the module and the dashboards, so use --build after you change those.
name: statefun-kafka

# Only worker-1 builds this image: builds of one tag at the same time can fail. No registry has it.
x-program: &program
  image: statefun-kafka-demo
  pull_policy: never

x-addresses: &addresses
  KAFKA_BROKERS: redpanda:9092
  GREETER_URL: http://greeter:8000/statefun

# The release that docs/operate/kafka.md and `statefun-kafka doctor` name.
x-redpanda: &redpanda
  image: redpandadata/redpanda:v26.2.7

x-worker: &worker
  <<: *program
  environment:
    <<: *addresses
    # Without tokens a worker answers only commands in its own container, so neither your browser nor the other worker.
    STATEFUN_ADMIN_TOKENS: /admin-tokens
    # This is for commands, such as: docker compose exec worker-1 statefun-kafka status
    STATEFUN_TOKEN: demo
  depends_on:
    topics: {condition: service_completed_successfully}
    greeter: {condition: service_healthy}
  restart: on-failure
  # A worker commits what is applied and leaves the group within ten seconds.
  stop_grace_period: 15s
  # The image checks /healthz. Here the clients wait until the workers are ready, and Compose kills no unhealthy container.
  healthcheck:
    test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:9090/readyz"]

x-client: &client
  <<: *program
  environment: *addresses
  depends_on:
    worker-1: {condition: service_healthy}
    worker-2: {condition: service_healthy}
  healthcheck: {disable: true}
  init: true
  stop_grace_period: 2s

services:
  # One broker in development mode, without fsync. A crash of the machine can lose records. Workers whose folders are then ahead of
  # the broker refuse to start, until `docker compose down -v`. Use your own cluster in production.
  redpanda:
    <<: *redpanda
    command:
      - redpanda
      - start
      - --mode=dev-container
      - --smp=1
      - --memory=1G
      - --kafka-addr=internal://0.0.0.0:9092,external://0.0.0.0:19092
      - --advertise-kafka-addr=internal://redpanda:9092,external://localhost:19092
    ports: ["127.0.0.1:19092:19092"]
    volumes: ["redpanda:/var/lib/redpanda/data"]
    healthcheck:
      test: ["CMD", "rpk", "cluster", "health"]
      interval: 2s
      timeout: 5s
      start_period: 60s
      retries: 30

  # The module's own topics; the worker creates the internal ones.
  topics:
    <<: *redpanda
    depends_on:
      redpanda: {condition: service_healthy}
    entrypoint: ["rpk"]
    command: ["topic", "create", "names", "greetings", "--partitions=6", "--if-not-exists", "-X", "brokers=redpanda:9092"]
    restart: "no"

  greeter:
    image: statefun-greeter-python
    pull_policy: never
    build: examples/greeter-python

  worker-1:
    <<: *worker
    build: {context: ., target: demo}
    command: ["run", "--module=/module.yaml", "--worker-id=worker-1", "--admin-addr=0.0.0.0:9090"]
    ports: ["127.0.0.1:9101:9090"]
    volumes: ["state-1:/var/lib/statefun-kafka"]

  worker-2:
    <<: *worker
    command: ["run", "--module=/module.yaml", "--worker-id=worker-2", "--admin-addr=0.0.0.0:9090"]
    ports: ["127.0.0.1:9102:9090"]
    volumes: ["state-2:/var/lib/statefun-kafka"]

  # A name each quarter of a second, from a shell loop into one `send`.
  names:
    <<: *client
    entrypoint: ["/bin/sh", "-c"]
    command:
      - |
        while true; do
          for name in Ada Grace Edsger Barbara Tony Leslie Frances Niklaus; do
            echo "$$name=hello"
            sleep 0.25
          done
        done | statefun-kafka send --module /module.yaml

  greetings:
    <<: *client
    command: ["tail", "--module=/module.yaml", "--topic=greetings"]

  prometheus:
    image: statefun-demo-prometheus
    pull_policy: never
    build: {context: deploy, target: prometheus}
    profiles: [monitoring]
    command: ["--config.file=/etc/prometheus/prometheus.yaml", "--storage.tsdb.path=/prometheus"]
    ports: ["127.0.0.1:9099:9090"]
    volumes: ["prometheus:/prometheus"]

  grafana:
    image: statefun-demo-grafana
    pull_policy: never
    build: {context: deploy, target: grafana}
    profiles: [monitoring]
    environment:
      # Whoever reaches the port may look and change: it is open on this machine only.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Admin
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/statefun-kafka-overview.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
    ports: ["127.0.0.1:3000:3000"]

volumes:
  prometheus:
  redpanda:
  state-1:
  state-2:

# The cart with two workers on Redpanda. docs/start/ship.md builds the two images, and makes the files module.yaml, tokens, web-tokens and .env.
name: cart

# The option z lets containers read these files under SELinux.
x-module: &module ./module.yaml:/module.yaml:ro,z
x-tokens: &tokens ./tokens:/tokens:ro,z
x-web-tokens: &web-tokens ./web-tokens:/run/web/tokens:ro,z

x-function-token: &function-token function-token:/run/function-token:ro
x-after-function-token: &after-function-token
  function-token: {condition: service_completed_successfully}

# Add the values of the module's placeholders here, such as BANK_URL: https://bank.example.com/
x-environment: &environment
  STATEFUN_MODULE: /module.yaml
  STATEFUN_FUNCTION_TOKEN_FILE: &function-token-file /run/function-token/token

# How long a stop waits for calls under way. Keep the grace period at least 5 seconds longer.
x-drain: &drain 30s
x-grace-period: &grace-period 40s

x-worker: &worker
  image: statefun-kafka
  pull_policy: never
  environment:
    <<: *environment
    STATEFUN_DRAIN: *drain
    STATEFUN_ADMIN_ADDR: 0.0.0.0:9090
    STATEFUN_ADMIN_TOKENS: /tokens
    # This is for commands, such as: docker compose exec worker-1 statefun-kafka status
    STATEFUN_TOKEN: ${STATEFUN_TOKEN:?write the token into the file .env}
  depends_on:
    <<: *after-function-token
    redpanda: {condition: service_healthy}
  restart: unless-stopped
  stop_grace_period: *grace-period
  # With this check, "up --wait" returns when the worker's partitions run.
  healthcheck:
    test: ["CMD", "statefun-kafka", "health", "--ready"]
    start_period: 5m

services:
  # One broker in development mode, which can lose records in a crash. Use your own cluster in production.
  redpanda:
    image: redpandadata/redpanda:v26.2.7
    command: ["redpanda", "start", "--mode=dev-container", "--smp=1", "--memory=1G", "--kafka-addr=0.0.0.0:9092", "--advertise-kafka-addr=redpanda:9092"]
    volumes: ["redpanda:/var/lib/redpanda/data"]
    restart: unless-stopped
    healthcheck:
      test: ["CMD", "rpk", "cluster", "health"]
      interval: 2s
      timeout: 5s
      start_period: 60s
      retries: 30

  # The first start makes the token that workers send, and that the functions demand. A new volume belongs to root.
  function-token:
    image: cart
    pull_policy: never
    user: root
    command:
      - python
      - -c
      - import pathlib, secrets; p = pathlib.Path('/run/function-token/token'); p.exists() or p.write_text(secrets.token_hex(32))
    volumes: ["function-token:/run/function-token"]
    healthcheck: {disable: true}

  cart-functions:
    image: cart
    pull_policy: never
    environment:
      STATEFUN_DRAIN: *drain
      STATEFUN_FUNCTION_TOKEN_FILE: *function-token-file
    volumes: [*function-token]
    depends_on: *after-function-token
    restart: unless-stopped
    stop_grace_period: *grace-period

  worker-1:
    <<: *worker
    command: ["run", "--worker-id=worker-1"]
    ports: ["127.0.0.1:9101:9090", "127.0.0.1:8101:8080"] # the console, and web clients
    volumes: [*module, *tokens, *web-tokens, *function-token, "state-1:/var/lib/statefun-kafka"]

  worker-2:
    <<: *worker
    command: ["run", "--worker-id=worker-2"]
    ports: ["127.0.0.1:9102:9090", "127.0.0.1:8102:8080"]
    volumes: [*module, *tokens, *web-tokens, *function-token, "state-2:/var/lib/statefun-kafka"]

  # This runs one command, such as: docker compose run --rm cli doctor. The profile keeps "up" from starting it.
  cli:
    image: statefun-kafka
    pull_policy: never
    profiles: [cli]
    environment: *environment
    volumes: [*module, *web-tokens, *function-token]
    depends_on: *after-function-token
    healthcheck: {disable: true}

volumes:
  function-token:
  redpanda:
  state-1:
  state-2:

---
# Append this to a generated module, so that web clients outside the container reach the workers.
kind: statefun-kafka.v1/http-ingress
override:
  listen: 0.0.0.0:8080
  tokens: /run/web/tokens

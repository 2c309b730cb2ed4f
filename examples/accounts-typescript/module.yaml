kind: io.statefun.endpoints.v2/http
spec:
  functions: example/account
  urlPathTemplate: http://127.0.0.1:${PORT:-8000}/
---
kind: statefun-kafka.v1/http-ingress
spec:
  listen: 127.0.0.1:${WEB_PORT:-8080}
  functions:
    - function: example/account
      valueType: example/Payment
      types: [example/Payment]
---
kind: statefun-kafka.v1/application
spec:
  id: accounts
  brokers: 127.0.0.1:9092

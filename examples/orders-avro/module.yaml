kind: statefun-kafka.v1/registry
spec:
  url: http://127.0.0.1:8081
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/orders
  address: 127.0.0.1:9092
  consumerGroupId: totals
  startupPosition: {type: earliest}
  valueFormat: registry
  topics:
    - {topic: orders, valueType: shop/Order, targets: [shop/customer]}
---
kind: io.statefun.kafka.v1/egress
spec:
  id: shop/totals
  address: 127.0.0.1:9092
  valueFormat: registry
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: shop/customer
  urlPathTemplate: http://127.0.0.1:8000/statefun

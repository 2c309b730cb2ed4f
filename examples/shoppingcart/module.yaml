# A small shop. Commands of users and deliveries of items come from Kafka, receipts go back there:
#
#   topic shop-commands, key a user's name:  {"add": {"item": "tea", "quantity": 2}}   or   {"checkout": true}
#   topic shop-restock, key an item's name:  {"quantity": 10}
#   topic shop-receipts:                     {"user": "ada", "number": 1, "items": {"tea": 2}}
#
# ${NAME:-default} is read from the environment of the worker.
kind: io.statefun.endpoints.v2/http
spec:
  functions: shop/*
  urlPathTemplate: ${SHOP_URL:-http://127.0.0.1:8000/statefun}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/records
  address: ${KAFKA_BROKERS:-127.0.0.1:9092}
  consumerGroupId: shop
  startupPosition:
    type: earliest
  backlogOrder: arrival  # a cart holds its items by the clock, so an outage abandons no cart early
  topics:
    - topic: shop-commands
      valueType: shop/Command
      targets:
        - shop/user
    - topic: shop-restock
      valueType: shop/Restock
      targets:
        - shop/stock
---
kind: io.statefun.kafka.v1/egress
spec:
  id: shop/receipts
  address: ${KAFKA_BROKERS:-127.0.0.1:9092}
  deliverySemantic:
    type: exactly-once
    transactionTimeout: 60s

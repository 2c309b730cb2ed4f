# Records of the topic "items" go to the cart that their key names. Reminders go to the topic "mails".
kind: io.statefun.endpoints.v2/http
spec:
  functions: example/cart
  urlPathTemplate: http://127.0.0.1:8000/statefun
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: example/items
  address: 127.0.0.1:9092
  consumerGroupId: carts
  startupPosition: {type: earliest}
  backlogOrder: time               # after an outage, carts get the same reminders as live
  topics:
    - topic: items
      valueType: example/Item      # the name of ITEM in cart.py; the values are plain JSON
      targets: [example/cart]
---
kind: io.statefun.kafka.v1/egress
spec:
  id: example/mails
  address: 127.0.0.1:9092

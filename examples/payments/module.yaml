# Payments of customers are charged at a bank. examples/payments-python and examples/payments-go both serve this function.
kind: io.statefun.endpoints.v2/http
spec:
  functions: example/customer
  urlPathTemplate: http://127.0.0.1:8000/statefun
---
kind: statefun-kafka.v1/http-egress
spec:
  id: example/bank
  url: http://127.0.0.1:8001/    # requests go to paths below it
  timeout: 10s                   # for an attempt
  giveUpAfter: 12h               # less than the time for which the bank remembers keys
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: example/payments
  address: 127.0.0.1:9092
  consumerGroupId: payments
  startupPosition: {type: earliest}
  backlogOrder: arrival          # the waits for the bank go by the clock
  topics:
    - topic: payments            # the key of a record is the customer
      valueType: example/Payment
      targets: [example/customer]
---
kind: io.statefun.kafka.v1/egress
spec:
  id: example/receipts
  address: 127.0.0.1:9092

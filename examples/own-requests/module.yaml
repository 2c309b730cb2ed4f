# Payments of customers are charged at a bank. payments.py and main.go both serve these functions.
kind: io.statefun.endpoints.v2/http
spec:
  functions: example/customer
  urlPathTemplate: http://127.0.0.1:8000/statefun
---
# The function that asks the bank has a document of its own: these settings would slow others down.
kind: io.statefun.endpoints.v2/http
spec:
  functions: example/charge
  urlPathTemplate: http://127.0.0.1:8000/statefun
  maxNumBatchRequests: 1     # a failed call repeats one message, not all that wait
  transport:
    type: io.statefun.transports.v1/async
    pool_size: 20            # calls at once, for each worker
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: example/payments
  address: 127.0.0.1:9092
  consumerGroupId: payments
  startupPosition: {type: earliest}
  backlogOrder: arrival      # the waits for the bank go by the clock
  topics:
    - topic: payments        # the key of a record is the customer
      valueType: example/Payment
      targets: [example/customer]
---
kind: io.statefun.kafka.v1/egress
spec:
  id: example/receipts
  address: 127.0.0.1:9092

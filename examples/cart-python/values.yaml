fullnameOverride: cart  # so the functions are at http://cart-functions:8000/
brokers: kafka:9092     # replaces the address in the module
replicaCount: 2
drain: 30s
env: {}                 # for placeholders, such as BANK_URL
image: {repository: registry.example.com/statefun-kafka, tag: "1"}
functions:
  enabled: true
  image: {repository: registry.example.com/cart, tag: "1"}
  healthPath: /
topics: {create: true, egress: [mails], replication: 3}
admin: {tokensSecret: cart-admin}
# With web clients, who then connect to http://cart-web:8080/:
# web: {enabled: true, tokensSecret: cart-web}

fullnameOverride: shop
image: {repository: registry.example.com/shop, tag: "1"}
moduleInImage: true
brokers: kafka:9092
replicaCount: 2
drain: 30s
env: {BANK_URL: "https://bank.example.com/"}
topics: {create: true, replication: 3}
admin: {tokensSecret: shop-admin}
web: {enabled: true, tokensSecret: shop-web}

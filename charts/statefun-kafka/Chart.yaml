apiVersion: v2
name: statefun-kafka
description: Stateful Functions on Kafka, without a cluster of its own
type: application
# A release sets both; the image of appVersion runs unless image.tag says otherwise.
version: 0.1.0
appVersion: latest
kubeVersion: ">=1.27.0-0"
keywords: [kafka, stateful-functions, statefun, stream-processing]

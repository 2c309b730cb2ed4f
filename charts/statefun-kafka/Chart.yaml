apiVersion: v2
name: statefun-kafka
description: Stateful Functions on Kafka, without a cluster of its own
type: application
# make chart copies the version from python/VERSION, and make release sets both.
# The image of appVersion runs unless image.tag says otherwise.
version: 0.10.0-dev
appVersion: latest
kubeVersion: ">=1.27.0-0"
keywords: [kafka, stateful-functions, statefun, stream-processing]

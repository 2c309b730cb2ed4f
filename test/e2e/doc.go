// Package e2e tests the built program from outside: real processes, real brokers, functions on the official SDKs.
//
// The brokers are the program's own development broker and Apache Kafka. Most tests run on the newest version that the
// project is tested on, and those of onEachBroker on the oldest too; the growth of a topic, a stalled worker and the kills
// of an embedded program run on 4.1. Package realkafka names the versions.
//
// What the tests know of the program is its command line, its log, its admin address and what it writes to Kafka. With -short
// all of it is skipped. Flags (go test ./test/e2e -args …): -seed, -kills, -rate, -brokers. With -brokers embedded the tests
// need only Go and python3, and -brokers with the three versions of Kafka runs all the others.
package e2e

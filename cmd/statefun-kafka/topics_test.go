package main

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// Somebody has given both topics of an application more partitions. They go together, and have the right settings, but no worker starts.
func TestTopicsTellsOfPartitionsThatWereAddedByHand(t *testing.T) {
	virtual.Test(t, testTopicsTellsOfPartitionsThatWereAddedByHand)
}

func testTopicsTellsOfPartitionsThatWereAddedByHand(t *testing.T) {
	f := newFlock(t)
	stop := f.start(2)
	for _, id := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
		f.send(id, "send x")
	}
	f.await(func(string) bool { return true })
	stop()
	command := []string{"topics", "--application-id", "app", "--brokers", f.addr}
	run(t, exitOK, command)
	for _, topic := range []string{"app-mailbox", "app-changelog"} {
		f.addPartitions(topic, 4)
	}
	if out, said := run(t, exitFailure, command); !strings.Contains(out, "app-changelog") || !strings.Contains(said, "rescale") ||
		!strings.Contains(said, "--partitions 4") {
		t.Errorf("it prints %s and says %s", out, said)
	}
}

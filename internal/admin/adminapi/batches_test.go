package adminapi

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

func TestTheStatusNamesTheRecordsAtWhichPartitionsWait(t *testing.T) {
	merged := mergeFunctions([]control.Function{
		{Function: "a/f", FailingAddresses: 1, WaitsAt: []control.Origin{{Topic: "in", Partition: 3, Offset: 41}}},
		{Function: "a/f", FailingAddresses: 2, WaitsAt: []control.Origin{{Topic: "in", Partition: 4, Offset: 7}}},
	})
	const want = "3 addresses of a/f fail: topic in partition 3 waits at offset 41, topic in partition 4 waits at offset 7, and 1 more"
	if got := functionTroubles(&merged[0]); len(got) != 1 || got[0].What != want {
		t.Errorf("got %+v", got)
	}
}

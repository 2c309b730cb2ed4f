package cli

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
)

func TestASilentAddressSaysWhatToCheck(t *testing.T) {
	t.Parallel()
	err := &client.Error{Detail: "no answer from http://127.0.0.1:9092 in time", Kind: client.Unavailable, Remedy: client.CheckURL}
	if code := ExitCodeOf(err); code != ExitUnavailable {
		t.Errorf("the exit code is %d", code)
	}
	contains(t, ExplainAPIError(err), "in time: check that it is the admin address of a worker")
}

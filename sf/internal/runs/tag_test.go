package runs

import (
	"strconv"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

// The worker gives a step that has killed it another trial when this changes, and only then.
func TestTheWorkerReadsTheEpochOfARunInItsTags(t *testing.T) {
	for epoch := range 3 {
		for round := range 3 {
			j := &journal{Run: "r", Epoch: epoch}
			request := steps.Request{Tag: j.tag(&entry{Index: 7, Round: round})}
			if got := request.Epoch(); got != strconv.Itoa(epoch) {
				t.Errorf("the tag %s has the epoch %s, want %d", request.Tag, got, epoch)
			}
		}
	}
}

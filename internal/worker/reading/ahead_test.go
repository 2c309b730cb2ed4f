package reading

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestAReaderThatIsFarEnoughAheadGoesOnForASourceOfAnotherFunction(t *testing.T) {
	rs := &Readers{Budget: NewBudget(1 << 20)}
	rs.Tasks = func(func(*task.Task) bool) {}
	r := &reader{valve: rs.Budget.Valve(), ahead: &readAhead{}, feeds: map[module.TopicPartition]*Feed{}}
	rs.now = []*reader{r}
	waitsWith := func(topic, function string) bool {
		r.feeds[module.TopicPartition{Topic: topic}] = &Feed{reader: r, targets: []protocol.TypeName{{Namespace: "test", Name: function}}}
		rs.Release(time.Now())
		return r.valve.shut()
	}
	if !waitsWith("a", "f") || !waitsWith("b", "f") {
		t.Error("the reader goes on, although it reads for one function")
	}
	if waitsWith("c", "g") {
		t.Error("the source of another function waits too")
	}
}

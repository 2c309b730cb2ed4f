package worker

import (
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestATableThatIsGoneHoldsOtherTopics(t *testing.T) {
	for _, fate := range []string{"deleted", "recreated"} {
		virtual.Subtest(t, fate, func(t *testing.T) {
			l := newTableLab(t, tableModule(""))
			f := newModuleFile(l, at(l.serve(), tableModule("")))
			l.up()
			l.sell(0)()
			l.settled()
			_, err := l.admin.DeleteTopic(t.Context(), "prices")
			if err == nil && fate != "deleted" {
				_, err = l.admin.CreateTopic(t.Context(), 2, 1, nil, "prices")
			}
			if err != nil {
				t.Fatal(err)
			}
			l.putFor("A", "sale")
			time.Sleep(2 * time.Minute)
			if got := l.outputs()["A"]; len(got) > 0 || !l.isHindered(control.HindranceTableLoads, "table prices") {
				t.Fatalf("the article has got %v, and the status has %v", got, l.hindrances())
			}
			l.says("other topics wait for a table", fate)
			f.change("first: true, ", "")
			l.expect("A", "1:sale")
		})
	}
}

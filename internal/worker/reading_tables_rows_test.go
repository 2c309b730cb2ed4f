package worker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestATableWithItsOwnStartHasItsRowsWhenTheIngressStartsLate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newTableLab(t, strings.Replace(tableModule(""), "first: true", "first: true, startupPosition: {type: earliest}", 1))
		l.module.Ingresses[0].Startup = module.Startup{Kind: module.StartLatest}
		l.put("prices", 0, "A", "price")
		l.put("in", 0, "A", "old")
		l.up()
		l.settled()
		l.put("in", 0, "A", "sale")
		l.until("the sale is processed", func() bool { return strings.Contains(fmt.Sprint(l.outputs()["A"]), "sale") })
		if got := l.outputs()["A"]; len(got) != 2 || !strings.Contains(got[0], "price") {
			t.Errorf("got %q, want the price and the new sale", got)
		}
	})
}

func TestTheStatusNamesATableThatHasLostARow(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := newTableLab(t, strings.ReplaceAll(tableModule(""), "{type: skip}", "{type: dead-letter}")).shown()
		told := func(words string) bool { return strings.Contains(fmt.Sprint(l.status().Troubles), words) }
		putWithoutKey := func(topic string) {
			if err := l.manual.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		putWithoutKey("in")
		l.until("the status has the dead letter", func() bool { return told("dead-lettered") })
		if told("lost a row") {
			t.Errorf("another topic counts as a table: %v", l.status().Troubles)
		}
		putWithoutKey("prices")
		l.until("the status names the table", func() bool { return told("table prices has lost a row") })
	})
}

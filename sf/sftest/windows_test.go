package sftest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
)

func TestAWindowTakesNoOtherTimeWithoutAZone(t *testing.T) {
	type Trip struct {
		From time.Time `json:"from"`
		To   time.Time `json:"to"`
	}
	trips := sf.Windows[Trip, int64]{Size: time.Hour, Time: func(trip Trip) time.Time { return trip.From }, Add: func(*int64, Trip) error { return nil }}
	k := sftest.New(t, sf.New("shop", sf.Options{BacklogOrder: sf.ByArrival}, sf.Func("trips", Takes[sf.Window[int64]]{}, trips, sf.In[Trip]{Topic: "trips"})))
	k.Produce("trips", "a", `{"from":"2027-03-10T09:00:00Z","to":"2027-03-10T11:00:00"}`)
	if letters := k.DeadLetters(); len(letters) != 1 || !strings.Contains(letters[0].Reason, "field to: the time has no zone") {
		t.Errorf("the dead letters are %v", letters)
	}
}

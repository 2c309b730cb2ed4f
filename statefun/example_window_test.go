package statefun_test

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

// The tips of each driver in each hour. A late fare corrects the result.
func ExampleWindows() {
	type Fare struct {
		Time time.Time
		Tip  int
	}
	fareType := statefun.JSON[Fare]("taxi/Fare")
	driver := statefun.Windows[Fare, int]{
		Message: fareType,
		Size:    time.Hour,
		Time:    func(fare Fare) time.Time { return fare.Time },
		Add:     func(cents *int, fare Fare) error { *cents += fare.Tip; return nil },
		Result: func(ctx *statefun.Context, window statefun.Window[int]) error {
			value, err := json.Marshal(window)
			ctx.Egress("taxi/kafka", statefun.KafkaRecord{Topic: "tips", Key: ctx.Self().ID, Value: value})
			return err
		},
	}.Function("taxi/driver")

	h := statefuntest.New(nil, driver)
	for _, tip := range []int{200, 50} {
		h.Send(driver.Type.At("ada"), fareType.Of(Fare{time.Date(2020, 1, 1, 9, 30, 0, 0, time.UTC), tip}))
		h.Advance(time.Hour)
	}
	for _, r := range h.Kafka("taxi/kafka") {
		fmt.Printf("%s\n", r.Value)
	}
	// Output:
	// {"start":"2020-01-01T09:00:00Z","end":"2020-01-01T10:00:00Z","value":200,"revision":0,"final":true}
	// {"start":"2020-01-01T09:00:00Z","end":"2020-01-01T10:00:00Z","value":250,"revision":1,"final":true}
}

// Early results, by the timestamps of the records.
func ExampleWindow() {
	page := statefun.Windows[string, int]{
		Message: statefun.String,
		Size:    time.Minute,
		Early:   10 * time.Second,
		Add:     func(visits *int, _ string) error { *visits++; return nil },
		Result: func(ctx *statefun.Context, window statefun.Window[int]) error {
			fmt.Println(ctx.Now().Format(time.TimeOnly), window.Value, window.Revision, window.Final)
			return nil
		},
	}.Function("site/page")

	h := statefuntest.New(nil, page)
	for range 3 {
		h.Send(page.Type.At("home"), statefuntest.Forwarded(statefun.String.Of("ada"), statefun.Origin{Topic: "visits", Timestamp: h.Now()}))
		h.Advance(6 * time.Second)
	}
	h.Advance(time.Minute)
	// Output:
	// 00:00:10 2 0 false
	// 00:00:22 3 1 false
	// 00:01:05 3 2 true
}

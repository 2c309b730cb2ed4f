package statefun_test

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
)

func ExampleBatches() {
	count := statefun.Batches[string]{
		Message: statefun.String,
		Handle: func(_ *statefun.Context, records []statefun.Record[string]) error {
			fmt.Println(len(records), "lines of", records[0].Topic)
			return nil
		},
	}.Function("logs/count")

	statefuntest.New(nil, count).Produce(count.Type, "access", statefun.String.Of("GET /"), statefun.String.Of("GET /cart"))
	// Output: 2 lines of access
}

func ExampleRecord() {
	show := statefun.Batches[int64]{
		Message: statefun.Int64,
		Handle: func(_ *statefun.Context, records []statefun.Record[int64]) error {
			for _, r := range records {
				unit, _ := r.Header("unit")
				fmt.Printf("%d: %q %t %d %q %d\n", r.Offset, r.Key, r.HasKey(), r.Value, unit, r.Timestamp.Year())
			}
			return nil
		},
	}.Function("shop/show")

	statefuntest.New(nil, show).Produce(show.Type, "prices",
		statefuntest.Keyed(statefun.Int64.Of(250), "tea"),
		statefun.Int64.Of(3).WithHeaders(statefun.Header{Key: "unit", Value: []byte("EUR")}))
	// Output:
	// 0: "tea" true 250 "" 2000
	// 1: "" false 3 "EUR" 2000
}

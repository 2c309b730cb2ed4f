// Command tips serves the windows of tips.py in Go. It must build with the previous release too.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

type fare struct {
	Time time.Time `json:"time"`
	Tip  int       `json:"tip"`
}

type tips struct {
	Cents int `json:"cents"`
}

func main() {
	topic := os.Getenv("APPLICATION") + "-receipts"
	driver := statefun.Windows[fare, tips]{
		Message: statefun.JSON[fare]("taxi/Fare"),
		Size:    24 * time.Hour, Grace: 50 * time.Millisecond, Early: time.Millisecond,
		Time: func(f fare) time.Time { return f.Time },
		Add:  func(sum *tips, f fare) error { sum.Cents += f.Tip; return nil },
		Result: func(ctx *statefun.Context, window statefun.Window[tips]) error {
			value, err := json.Marshal(window)
			ctx.Egress("taxi/kafka", statefun.KafkaRecord{Topic: topic, Key: ctx.Self().ID, Value: value})
			return err
		},
	}
	log.Fatalln(statefun.Serve(context.Background(), "127.0.0.1:0", driver.Function("taxi/driver")))
}

package main

import (
	"fmt"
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

// The window of a fare that comes a moment before midnight closes at once, and that of a fare at
// 23:58 closes soon.
func init() {
	driver := statefun.Windows[fare, tips]{
		Message: statefun.JSON[fare]("plain/Fare"),
		Size:    24 * time.Hour, Grace: time.Millisecond, Keep: century,
		Time: func(f fare) time.Time { return f.Time },
		Add:  func(sum *tips, f fare) error { sum.Cents += f.Tip; return nil },
		Result: func(ctx *statefun.Context, w statefun.Window[tips]) error {
			say(ctx, fmt.Sprintf("day %d: %d, revision %d", w.Start.Day(), w.Value.Cents, w.Revision))
			return nil
		},
	}
	functions = append(functions, driver.Function("plain/driver"))
}

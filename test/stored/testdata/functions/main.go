// Command functions serves the Go functions of the archives. A release is recorded with only those
// files that its SDK can compile.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

const (
	soon    = 2 * time.Minute
	century = 100 * 365 * 24 * time.Hour
)

// While a release is recorded, some work fails, so that it is stored unfinished.
var recording = os.Getenv("RECORDING") != ""

var (
	functions []statefun.Function
	sfMain    func()
)

func main() {
	if len(os.Args) > 1 {
		sfMain()
		return
	}
	log.Fatalln(statefun.Serve(context.Background(), os.Getenv("ADDRESS"), functions...))
}

func say(ctx *statefun.Context, text string) {
	ctx.Egress("plain/kafka", statefun.KafkaRecord{Topic: "output", Key: ctx.Self().ID, Value: []byte(text)})
}

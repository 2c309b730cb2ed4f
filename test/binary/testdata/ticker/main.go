// Command ticker always has a timer that waits. Each tick says which command has called the function.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/worker"
)

type Resource struct{ command string }

func open(context.Context) (*Resource, error) {
	fmt.Println("resource opened")
	return &Resource{os.Args[1]}, nil
}

func (*Resource) Close() { fmt.Println("resource closed") }

type Beat struct{}

type Ticker struct {
	Count    int64          `state:"count"`
	Resource *Resource      `dependency:"resource"`
	Next     sf.Timer[Beat] `timer:"next"`
	Ticks    sf.Out[string] `topic:"ticks"`
}

// Start starts the ticks. With the name of a file, it waits until that file exists.
func (t *Ticker) Start(ctx *sf.Context, text string) error {
	if text == "start" {
		return t.Tick(ctx, Beat{})
	}
	fmt.Println("call waits")
	for _, err := os.Stat(text); err != nil; _, err = os.Stat(text) {
		time.Sleep(10 * time.Millisecond)
	}
	fmt.Println("call ends")
	return nil
}

func (t *Ticker) Tick(ctx *sf.Context, _ Beat) error {
	t.Count++
	t.Ticks.Publish(ctx, fmt.Sprint(t.Count, " ", t.Resource.command))
	t.Next.After(ctx, 500*time.Millisecond, Beat{})
	return nil
}

var app = sf.New("test", sf.Options{BacklogOrder: sf.ByArrival}, sf.Dependency("resource", open), sf.Func("ticker", Ticker{}, sf.In[string]{Topic: "starts"}))

func main() { worker.Main(app) }

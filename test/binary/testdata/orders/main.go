// The program has a workflow that charges, waits for an approval, and then ships.
package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/worker"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type Place struct {
	Cents int64 `json:"cents"`
}

type Approve struct {
	By string `json:"by"`
}

type Order struct {
	Charge  workflow.Step[int64, string] `step:"charge,attempts=1"`
	Ship    workflow.Action[string]      `step:"ship,attempts=1,cancellable,timeout=1h"`
	Approve workflow.Signal[Approve]
}

// FEE stands for a change of the code.
var fee, _ = strconv.ParseInt(os.Getenv("FEE"), 10, 64)

func (o *Order) Run(ctx *workflow.Context, p Place) ([]string, error) {
	receipt, err := o.Charge.Run(ctx, p.Cents+fee)
	if err != nil {
		return nil, err
	}
	ctx.Show(receipt + os.Getenv("SHOWN"))
	approval, err := o.Approve.Receive(ctx)
	if err != nil {
		return nil, err
	}
	return []string{receipt, approval.By}, o.Ship.Run(ctx, approval.By)
}

func charge(_ context.Context, cents int64) (string, error) {
	if cents == 0 {
		return "", workflow.NewError("Declined", "the card is declined")
	}
	return "paid", nil
}

func ship(ctx context.Context, by string) error {
	switch _, err := os.Stat("depot"); {
	case by == "slow" && err != nil:
		slog.Info("shipping takes long")
		select {
		case <-ctx.Done():
			slog.Info("shipping is cancelled")
			return ctx.Err()
		case <-time.After(time.Hour):
		}
	case by == "early" && err != nil:
		return errors.New("the depot is closed")
	}
	return nil
}

// A Ping has no result, and its status cannot be read.
type Ping struct{}

func (*Ping) Run(*workflow.Context, Place) error { return nil }

func main() {
	worker.Main(sf.New("shop",
		workflow.Func("order", Order{Charge: workflow.Do(charge), Ship: workflow.Act(ship)}, workflow.Web(), workflow.ReadStatus(), sf.Web[workflow.Restart]{}),
		workflow.Func("ping", Ping{}, workflow.Web()),
	))
}

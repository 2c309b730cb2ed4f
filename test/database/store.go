package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver pgx

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// store.py does the same as this file.

const (
	// refused is the order that is invalid until the file repaired exists.
	refused = 77
	// lingering passes before and after each commit, so that faults fall on both sides of it.
	lingering = 100 * time.Millisecond
)

type order struct {
	N int `json:"n"`
}

func serve(ctx context.Context, addr string) error {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	return statefun.Serve(ctx, addr, statefun.Batches[order]{
		Message: statefun.JSON[order]("shop/Order"),
		Handle: func(ctx *statefun.Context, records []statefun.Record[order]) error {
			for _, r := range records {
				ctx.Egress("python/kafka", statefun.KafkaRecord{Topic: "go", Value: fmt.Append(nil, r.Value.N)})
			}
			defer time.Sleep(lingering)
			return statefun.Once(ctx, db, records, func(tx statefun.Tx, fresh []statefun.Record[order]) error {
				return insertOrders(tx, fresh, len(records)-len(fresh))
			})
		},
	}.Function("go/store-go"))
}

func insertOrders(tx statefun.Tx, fresh []statefun.Record[order], repeated int) error {
	var values []int
	var places []string
	for _, r := range fresh {
		values, places = append(values, r.Value.N), append(places, fmt.Sprintf("%d/%d", r.Partition, r.Offset))
	}
	if _, err := tx.Exec("INSERT INTO orders SELECT 'go', unnest($1::int[]), unnest($2::text[])", values, places); err != nil {
		return err
	}
	if _, err := os.Stat("repaired"); err != nil && slices.Contains(values, refused) {
		return &statefun.InvalidMessageError{Err: errors.New("the order is refused")}
	}
	time.Sleep(lingering)
	_, err := tx.Exec("INSERT INTO repeats VALUES ('go', $1)", repeated)
	return err
}

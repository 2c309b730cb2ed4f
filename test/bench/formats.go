package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"os/exec"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/statefun-kafka/statefun-kafka/internal/benchmark/plot"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

const (
	drainJSON = "drain-json"
	drainAvro = "drain-avro"
	// orderSchemaID is that of record.OrderSchema in the benchmark's registry.
	orderSchemaID = 1
)

// formats ask what Avro costs: the same orders are in one topic as JSON and in another in Avro, and the function gets the same bytes from both.
// Keys are text in both, so that no record crosses to another partition.
func formats(o options) []scenario {
	records := (o.Records + 3) / 4 // An order is several times as large as the other records.
	title := fmt.Sprintf("drain of %s records of 20 fields over %s ids, ", plot.Thousands(records), plot.Thousands(o.IDs))
	return []scenario{
		{drainJSON, title + "as JSON", true, drainView, func(ctx context.Context, l *lab, s system) (result, error) {
			w := newWorkload(records, o.IDs)
			w.value = func(seq uint64) ([]byte, error) { return record.Order(seq), nil }
			return l.drainOrders(ctx, s, drainJSON, w, "json", "")
		}},
		{drainAvro, title + "in Avro with a schema registry", true, drainView, func(ctx context.Context, l *lab, s system) (result, error) {
			schema, err := schemas.Parse(schemas.Avro, record.OrderSchema, nil)
			if err != nil {
				return result{}, fmt.Errorf("read the schema of orders: %w", err)
			}
			registry := srfake.New() // it is asked once, so its speed does not count
			defer registry.Close()
			registry.SeedSchema("orders-value", 1, orderSchemaID, sr.Schema{Schema: record.OrderSchema})
			w := newWorkload(records, o.IDs)
			w.value = func(seq uint64) ([]byte, error) {
				return schema.Encode(binary.BigEndian.AppendUint32([]byte{0}, orderSchemaID), record.Order(seq), "")
			}
			return l.drainOrders(ctx, s, drainAvro, w, "registry", fmt.Sprintf("---\nkind: statefun-kafka.v1/registry\nspec: {url: %q}\n", registry.URL()))
		}},
	}
}

// drainOrders is a drain whose ingress has a format.
func (l *lab) drainOrders(ctx context.Context, s system, name string, w *workload, format, documents string) (result, error) {
	s.command = func(r *run) (*exec.Cmd, error) { return r.worker("  valueFormat: "+format+"\n", documents) }
	return l.drain(ctx, s, job{scenario: name, target: "bench/order", work: w})
}

// formatGoals compare the two drains.
func (t table) formatGoals(add func(scenario, name, unit string, want, got float64, atLeast bool)) {
	json, avro := t.find(drainJSON, "worker"), t.find(drainAvro, "worker")
	if json == nil || avro == nil {
		return
	}
	scenario := drainAvro
	if t.busy(drainJSON) { // a slow drain of JSON would flatter Avro
		scenario = drainJSON
	}
	add(scenario, "drain of Avro: records/s", "× JSON", 0.7, avro.PerSecond/json.PerSecond, true)
}

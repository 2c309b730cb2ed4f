package main

import (
	"errors"
	"slices"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/test/bench/record"
)

func TestOrdersAreTheSameInBothFormats(t *testing.T) {
	schema, err := schemas.Parse(schemas.Avro, record.OrderSchema, nil)
	if err != nil {
		t.Fatal(err)
	}
	value, err := schema.Encode(nil, record.Order(42), "")
	if err != nil {
		t.Fatal(err)
	}
	order, _, err := schema.Decode(nil, value, 1000)
	output, orderErr := record.OfOrder(order)
	if p, parseErr := record.Parse(output); errors.Join(err, orderErr, parseErr) != nil || p.Seq != 42 {
		t.Errorf("order %d: %v", p.Seq, errors.Join(err, orderErr, parseErr))
	}
	if _, err := record.OfOrder(value); err == nil {
		t.Error("an order that was not decoded passes")
	}
}

func TestAvroIsComparedWithJSON(t *testing.T) {
	results := table{{Scenario: drainJSON, System: "worker", PerSecond: 100, Others: 1}, {Scenario: drainAvro, System: "worker", PerSecond: 60}}
	if !slices.ContainsFunc(results.goals(), func(g goal) bool { return g.Want == 0.7 && g.Got == 0.6 && !g.Met && g.Busy }) {
		t.Errorf("%+v", results.goals())
	}
}

package ingress

import (
	"bytes"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/connectjson"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// The subjects of advice on the records of Kafka Connect.
const (
	aboutTimes       = "times"
	aboutJSONColumns = "JSON columns"
	aboutNulls       = "nulls"
)

const (
	useDebezium = `set valueFormat of the topic to debezium (in Python, value_format="debezium"; in Go, ValueFormat: "debezium")`
	idsChange   = "States that exist already stay under the old ids"
)

// lookAtConnect looks for what Kafka Connect has written and the formats of the topic do not read.
func (a *advice) lookAtConnect(t *module.IngressTopic, r *kgo.Record) {
	if a.give == nil || !isSample(&a.records) {
		return
	}
	if !a.ignoresKeys && (t.ID.IsZero() || t.ID.KeyField != "") {
		a.lookAtConnectKey(t, r)
	}
	switch t.Format.Value {
	case "", module.ValueJSON:
		if connectjson.Inspect(r.Value).HasSchema {
			a.once(AboutValues, r, "has a schema of Kafka Connect around its value, and the function gets both: "+useDebezium+
				", or to connect-json for other connectors. If the function unwraps the payload itself, the format bytes ends this warning")
		}
	case module.ValueConnectJSON:
		found := connectjson.Inspect(r.Value)
		if found.Time != "" {
			a.once(aboutTimes, r, "has a time in the field %.100s, which the function gets as a number without its unit: read it as an integer, or "+useDebezium,
				found.Time)
		}
		if found.JSON != "" {
			a.once(aboutJSONColumns, r, "has JSON in the field %.100s, which the function gets as a string: read it as a string, or "+useDebezium, found.JSON)
		}
	case module.ValueDebezium:
		if column := connectjson.Inspect(r.Value).Default; column != "" {
			a.once(aboutNulls, r, "has the optional column %.100s with a default, and Kafka Connect may write that default in the place of NULL: "+
				"check that the connector has value.converter.replace.null.with.default=false", column)
		}
	}
}

func (a *advice) lookAtConnectKey(t *module.IngressTopic, r *kgo.Record) {
	format, found := t.Format.Key, connectjson.Inspect(r.Key)
	switch {
	case found.HasSchema && t.ID.IsZero() && (format == "" || format == module.KeyText && t.Format.Value == module.ValueDebezium):
		a.once(AboutKeys, r, "has a schema of Kafka Connect around its key, and both are the id: set keyFormat of the topic to debezium or connect-json. "+idsChange)
	case found.Decimal != "" && format == module.KeyConnectJSON:
		a.once(AboutKeys, r, "has a decimal in the field %.100s of its key, which stays base64 in an id: "+
			"for its digits, set keyFormat of the topic to debezium or connect-json-decimals. "+idsChange, found.Decimal)
	case found.Time != "" && (format == module.KeyConnectJSON || format == module.KeyConnectDecimals):
		a.once(AboutKeys, r, "has a time in the field %.100s of its key, which stays a number in an id: for its text, set keyFormat of the topic to debezium. "+
			idsChange, found.Time)
	case !found.HasSchema && format == module.KeyDebezium && bytes.HasPrefix(r.Key, []byte("{")):
		a.once(AboutKeys, r, "has a key without a schema, so decimals and times in the key are not converted: "+
			"set key.converter.schemas.enable=true for the connector, or keyFormat of the topic to connect-json")
	}
}

// once gives advice on a record, unless it has given some on that subject.
func (a *advice) once(about string, r *kgo.Record, format string, args ...any) {
	if _, given := a.given.LoadOrStore(about, nil); !given {
		a.give(about, fmt.Sprintf("the record of partition %d offset %d ", r.Partition, r.Offset)+fmt.Sprintf(format, args...))
	}
}

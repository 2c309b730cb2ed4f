package python

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// tableBytes are text, or hexadecimal digits after "hex:".
type tableBytes []byte

func (b *tableBytes) UnmarshalText(text []byte) (err error) {
	*b = append([]byte{}, text...)
	if digits, is := strings.CutPrefix(string(text), "hex:"); is {
		*b, err = hex.DecodeString(digits)
	}
	return err
}

// A recordCase is a record, and either its fate ("skipped" or the reason of a dead letter) or its message. Without Data, the message has the record's value.
type recordCase struct {
	Key, Value, Data tableBytes
	Headers          [][2]tableBytes
	Fate, ID, Type   string
}

// TestTheWorkerReadsRecordsAsThePythonKitDoes runs the table that python/tests/test_kit_records.py runs too.
func TestTheWorkerReadsRecordsAsThePythonKitDoes(t *testing.T) {
	var table []struct {
		Topic   json.RawMessage
		Records []recordCase
	}
	text, err := os.ReadFile("../../python/tests/records.json")
	if err := errors.Join(err, json.Unmarshal(text, &table)); err != nil || len(table) == 0 {
		t.Fatalf("the table has %d topics: %v", len(table), err)
	}
	for _, group := range table {
		decoder := decoderOf(t, group.Topic)
		for _, c := range group.Records {
			if err := c.check(decoder); err != nil {
				t.Errorf("topic %s, key %q, value %q, headers %q: %v", group.Topic, c.Key, c.Value, c.Headers, err)
			}
		}
	}
}

func decoderOf(t *testing.T, keys []byte) *ingress.Decoder {
	const text = `kind: io.statefun.endpoints.v2/http
spec: {functions: t/*, urlPathTemplate: "http://127.0.0.1:8000/"}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: t/in, address: "127.0.0.1:9092", consumerGroupId: t, topics: [{topic: in, targets: [t/f], %s]}
`
	file := filepath.Join(t.TempDir(), "module.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, text, keys[1:]), 0o644); err != nil {
		t.Fatal(err)
	}
	m, err := module.Load([]string{file}, module.Options{Strict: true})
	if err != nil {
		t.Fatal(err)
	}
	return ingress.NewDecoder(&m.Ingresses[0], &m.Ingresses[0].Topics[0], func(protocol.TypeName) bool { return true }, 0)
}

func (c recordCase) check(decoder *ingress.Decoder) error {
	record := &kgo.Record{Key: c.Key, Value: c.Value}
	for _, h := range c.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: string(h[0]), Value: h[1]})
	}
	messages, err := decoder.Decode(record)
	fate := ""
	if invalid, is := errors.AsType[*ingress.Invalid](err); is {
		fate = invalid.Reason
	} else if len(messages) == 0 {
		fate = "skipped"
	}
	if fate != c.Fate {
		return errors.Join(fmt.Errorf("its fate is %q, want %q", fate, c.Fate), err)
	}
	if c.Data == nil {
		c.Data = c.Value
	}
	for _, m := range messages {
		if m.Target.ID != c.ID || !bytes.Equal(m.Invocation, protocol.AppendIngressInvocation(nil, c.Type, c.Data)) {
			return fmt.Errorf("%q gets %q, want that %q gets the %s %q", m.Target.ID, m.Invocation, c.ID, c.Type, c.Data)
		}
	}
	return nil
}

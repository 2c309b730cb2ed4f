package records

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// maxLineBytes limits a line of the input. Kafka's default limit for a whole batch is lower.
const maxLineBytes = 4 << 20

// An inputRecord is a record as a user gives it, before it is encoded.
type inputRecord struct {
	key, value string
	// noKey marks a record without a key, and tombstone a record without a value.
	noKey, tombstone bool
	headers          []kgo.RecordHeader
	timestamp        givenTime // zero if the record has none of its own
	// keyBytes and valueBytes are sent as they are, in place of key and value.
	keyBytes, valueBytes []byte
	// fromTail marks a line that tail has printed.
	fromTail bool
}

// encode returns the record in the format of the topic.
func (t inputRecord) encode(ctx context.Context, to target) (r *kgo.Record, err error) {
	if to.schemas != nil && t.fromTail {
		t = t.keepEncoded()
	}
	r = &kgo.Record{Topic: to.topic, Headers: t.headers, Key: t.keyBytes, Value: t.valueBytes}
	if t.keyBytes == nil && !t.noKey {
		if r.Key, err = keyOf(t.key, to.format.Key); err != nil {
			return nil, err
		}
	}
	if t.valueBytes == nil && !t.tombstone {
		if r.Value, err = values.Encode(to.valueType, t.value); err != nil {
			return nil, err
		}
	}
	if to.schemas != nil {
		err = to.schemas.write(ctx, r, t)
	}
	return r, err
}

// keepEncoded marks a key or value that already has the prefix of a schema as raw bytes. Without a registry, tail prints such bytes as text if they
// happen to be UTF-8.
func (t inputRecord) keepEncoded() inputRecord {
	if _, _, err := schemas.Split([]byte(t.key), nil); err == nil && t.keyBytes == nil {
		t.keyBytes = []byte(t.key)
	}
	if _, _, err := schemas.Split([]byte(t.value), nil); err == nil && t.valueBytes == nil {
		t.valueBytes = []byte(t.value)
	}
	return t
}

// keyOf encodes an id as a key. A schemaWriter adds the schema later.
func keyOf(id string, format module.KeyFormat) ([]byte, error) {
	switch format {
	case module.KeyRegistry:
		return []byte(id), nil
	case module.KeyConnectJSON, module.KeyConnectDecimals, module.KeyDebezium:
		return quoteUnlessJSON(id), nil
	}
	return format.Key(id)
}

// quoteUnlessJSON turns plain text into a JSON string, so that users need no quotes in a shell. Text that begins like JSON stays unchanged, and fails
// later if it is invalid.
func quoteUnlessJSON(text string) []byte {
	if json.Valid([]byte(text)) || strings.IndexAny(strings.TrimSpace(text), `{["`) == 0 {
		return []byte(text)
	}
	quoted, _ := json.Marshal(text) // a string always becomes JSON
	return quoted
}

// parsePair reads key=value; the value may hold further equals signs.
func parsePair(s string) (inputRecord, error) {
	key, value, found := strings.Cut(s, "=")
	if !found {
		return inputRecord{}, fmt.Errorf("%q is not of the form key=value", s)
	}
	return inputRecord{key: key, value: value}, nil
}

// parseJSON reads {"key": "…", "value": …, "headers": {"…": "…"}}. The value is sent as its compact JSON text. For a wrapped
// type a JSON string stands for its content, because the quotes are no part of an io.statefun.types/string. A value of null is
// a tombstone, and a record whose key is null or missing has none.
func parseJSON(s, valueType string) (inputRecord, error) {
	var tailed struct {
		Offset *int64 `json:"offset"`
	}
	if json.Unmarshal([]byte(s), &tailed) == nil && tailed.Offset != nil {
		return parseTailed(s)
	}
	var in struct {
		Key       *string           `json:"key"`
		Value     json.RawMessage   `json:"value"`
		Headers   map[string]string `json:"headers"`
		Timestamp *json.RawMessage  `json:"timestamp"`
	}
	d := json.NewDecoder(strings.NewReader(s))
	d.DisallowUnknownFields()
	if err := d.Decode(&in); err != nil {
		return inputRecord{}, fmt.Errorf("record %s: %w", s, err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return inputRecord{}, fmt.Errorf("record %s: more than one JSON object", s)
	}
	if in.Value == nil {
		return inputRecord{}, fmt.Errorf(`record %s: want {"key":"…","value":…}, with the value null for a tombstone`, s)
	}
	t := inputRecord{noKey: in.Key == nil}
	if in.Timestamp != nil {
		text := string(*in.Timestamp)
		_ = json.Unmarshal(*in.Timestamp, &text) // A number stays as it is written.
		timestamp, err := parseTimestamp(text, protocol.ParseZonedTime)
		if err != nil {
			return inputRecord{}, fmt.Errorf("record %s: %w", s, err)
		}
		t.timestamp = timestamp
	}
	for _, name := range slices.Sorted(maps.Keys(in.Headers)) {
		t.headers = append(t.headers, kgo.RecordHeader{Key: name, Value: []byte(in.Headers[name])})
	}
	if in.Key != nil {
		t.key = *in.Key
	}
	if string(in.Value) == "null" {
		t.tombstone = true
		return t, nil
	}
	var content string
	if values.IsWrapped(valueType) && json.Unmarshal(in.Value, &content) == nil {
		t.value = content
		return t, nil
	}
	var text bytes.Buffer
	if err := json.Compact(&text, in.Value); err != nil {
		return inputRecord{}, fmt.Errorf("record %s: %w", s, err)
	}
	t.value = text.String()
	return t, nil
}

// A givenTime is the timestamp of a record as a user gives it.
type givenTime struct {
	at time.Time
	// likeSeconds marks a number that means 1973 at the latest, and would be a usual time in seconds.
	likeSeconds bool
}

// parseTimestamp reads milliseconds since 1970, or a time that parse knows.
func parseTimestamp(text string, parse func(string) (time.Time, bool)) (givenTime, error) {
	const lastYear = 2261 // The Kafka client counts nanoseconds in 64 bits.
	at, ok := parse(text)
	millis, err := strconv.ParseInt(text, 10, 64)
	if err == nil {
		at, ok = time.UnixMilli(millis), true
	}
	if year := at.UTC().Year(); !ok || year < 1970 || year > lastYear {
		return givenTime{}, fmt.Errorf("the timestamp %q is no time from 1970 to %d: write it like 2026-03-01T09:30:00Z, or as milliseconds since 1970", text, lastYear)
	}
	return givenTime{at: at, likeSeconds: 0 < millis && millis < 1e11}, nil
}

// parseTimeFlag reads a time as the flags of other commands do.
func parseTimeFlag(text string) (time.Time, bool) {
	var flag cli.TimeFlag
	err := flag.Set(text)
	return flag.Time, err == nil
}

// parseTailed parses a line of tail --output json into a record with the original bytes and headers.
func parseTailed(s string) (t inputRecord, err error) {
	var in recordJSON
	if err := json.Unmarshal([]byte(s), &in); err != nil {
		return t, fmt.Errorf("record %s: %w", s, err)
	}
	t = inputRecord{noKey: in.Key == nil, tombstone: in.Value == nil, fromTail: true}
	if in.Key != nil {
		t.key = *in.Key
	}
	if in.Value != nil {
		t.value = *in.Value
	}
	if t.keyBytes, err = fromBase64(in.KeyBase64); err == nil {
		t.valueBytes, err = fromBase64(in.ValueBase64)
	}
	for _, h := range in.Headers {
		header := kgo.RecordHeader{Key: h.Name}
		if h.Value != nil {
			header.Value = []byte(*h.Value)
		} else if err == nil {
			header.Value, err = fromBase64(h.ValueBase64)
		}
		t.headers = append(t.headers, header)
	}
	if err != nil {
		err = fmt.Errorf("record %s: %w", s, err)
	}
	return t, err
}

// fromBase64 decodes text, and returns nil for an empty text.
func fromBase64(text string) ([]byte, error) {
	if text == "" {
		return nil, nil
	}
	return base64.StdEncoding.DecodeString(text)
}

// readLines parses one record from each line: JSON if the line begins with a brace, otherwise key=value. It skips empty lines.
func readLines(r io.Reader, valueType string, each func(inputRecord) error) error {
	// Editors and shells on Windows save text with a byte order mark, and as UTF-16.
	lines := bufio.NewScanner(transform.NewReader(r, unicode.BOMOverride(encoding.Nop.NewDecoder())))
	lines.Buffer(nil, maxLineBytes)
	for number := 1; lines.Scan(); number++ {
		line := lines.Text()
		if strings.TrimSpace(line) == "" {
			continue
		}
		if number == 1 && strings.Contains(line[:min(len(line), 4)], "\x00") {
			return errors.New("the records look like UTF-16 without a byte order mark: save them as UTF-8")
		}
		parse := parsePair
		if strings.HasPrefix(line, "{") {
			parse = func(s string) (inputRecord, error) { return parseJSON(s, valueType) }
		}
		t, err := parse(line)
		if err == nil {
			err = each(t)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("read the records: %w", err)
	}
	return nil
}

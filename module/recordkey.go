package module

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/connectjson"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// ID is the id for a record's key. It is not for KeyLossyText.
func (f KeyFormat) ID(key []byte) (string, error) {
	switch f {
	case KeyLong:
		if len(key) != 8 {
			return "", fmt.Errorf("its key has %s, and keyFormat: long takes 8", wording.Count(len(key), "byte", "bytes"))
		}
		return strconv.FormatInt(int64(binary.BigEndian.Uint64(key)), 10), nil
	case KeyInt:
		if len(key) != 4 {
			return "", fmt.Errorf("its key has %s, and keyFormat: int takes 4", wording.Count(len(key), "byte", "bytes"))
		}
		return strconv.FormatInt(int64(int32(binary.BigEndian.Uint32(key))), 10), nil
	case KeyHex:
		return hex.EncodeToString(key), nil
	case KeyBase64:
		return base64.StdEncoding.EncodeToString(key), nil
	case KeyUUID:
		if len(key) != uuidBytes {
			return "", fmt.Errorf("its key has %s, and keyFormat: uuid takes 16: for a UUID that is written as text, use keyFormat: text",
				wording.Count(len(key), "byte", "bytes"))
		}
		return uuidText(key), nil
	case KeyConnectJSON:
		return connectjson.ID(connectjson.Payload(key))
	case KeyConnectDecimals:
		return connectID(connectjson.Data(key, maxConnectKey))
	case KeyDebezium:
		return connectID(connectjson.DebeziumKey(key, maxConnectKey))
	case KeyRegistry:
		return "", errKeyRegistry
	}
	if !utf8.Valid(key) {
		return "", notText(key)
	}
	return string(key), nil
}

const uuidBytes = 16

func uuidText(key []byte) string {
	var digits [2 * uuidBytes]byte
	hex.Encode(digits[:], key)
	return string(digits[:8]) + "-" + string(digits[8:12]) + "-" + string(digits[12:16]) + "-" + string(digits[16:20]) + "-" + string(digits[20:])
}

// maxConnectKey bounds a key with the digits of its decimals.
const maxConnectKey = 1 << 20

// connectID is the id for the converted payload of a key that Kafka Connect wrote.
func connectID(data []byte, err error) (string, error) {
	if err != nil {
		return "", fmt.Errorf("its key cannot become an id: %w", err)
	}
	return connectjson.ID(data)
}

// notText says what to set for keys that are not UTF-8.
func notText(key []byte) error {
	format := "hex (or base64)"
	switch len(key) {
	case 8:
		format = "long if they come from Java's LongSerializer, else hex"
	case uuidBytes:
		format = "uuid if they are UUIDs, else hex"
	case 4:
		format = "int if they come from Java's IntegerSerializer, else hex"
	}
	return fmt.Errorf("its key (%s, in hex %s) is not UTF-8 text: for such keys set keyFormat of the topic to %s. "+
		"The value lossy-text gives the ids that StateFun and older versions gave, under which different keys share a state",
		wording.Count(len(key), "byte", "bytes"), shortHex(key), format)
}

func shortHex(b []byte) string {
	const shown = 16
	if len(b) <= shown {
		return hex.EncodeToString(b)
	}
	return hex.EncodeToString(b[:shown]) + "…"
}

// Key is the key of a record that has this id. For an id that ID gave it is the key that the id came from.
func (f KeyFormat) Key(id string) ([]byte, error) {
	switch f {
	case KeyLong:
		n, err := strconv.ParseInt(id, 10, 64)
		if err != nil {
			return nil, noKey(id, "a whole number from -9223372036854775808 to 9223372036854775807", f)
		}
		return binary.BigEndian.AppendUint64(nil, uint64(n)), nil
	case KeyInt:
		n, err := strconv.ParseInt(id, 10, 32)
		if err != nil {
			return nil, noKey(id, "a whole number from -2147483648 to 2147483647", f)
		}
		return binary.BigEndian.AppendUint32(nil, uint32(int32(n))), nil
	case KeyHex:
		key, err := hex.DecodeString(id)
		if err != nil {
			return nil, noKey(id, "hexadecimal digits, two a byte", f)
		}
		return key, nil
	case KeyBase64:
		key, err := base64.StdEncoding.Strict().DecodeString(id)
		if err != nil || strings.ContainsAny(id, "\r\n") { // which the decoder passes over
			return nil, noKey(id, "standard base64 with padding", f)
		}
		return key, nil
	case KeyUUID:
		key, err := hex.DecodeString(strings.ReplaceAll(id, "-", ""))
		if err != nil || len(key) != uuidBytes || !strings.EqualFold(uuidText(key), id) {
			return nil, noKey(id, "a UUID such as 123e4567-e89b-12d3-a456-426614174000", f)
		}
		return key, nil
	case KeyRegistry:
		return nil, errKeyRegistry
	}
	return []byte(id), nil
}

// errKeyRegistry is for callers that have no registry.
var errKeyRegistry = errors.New("its key is one of a schema registry, which only the registry can tell")

func noKey(id, expected string, f KeyFormat) error {
	return fmt.Errorf("the key %.100q is not %s, which keyFormat: %s needs", id, expected, f)
}

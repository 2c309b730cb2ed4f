package schemas

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
)

// An ID names a schema in its registry: by a number, or by a GUID as Confluent's newer clients do.
type ID struct {
	Number uint32
	GUID   [16]byte
	// Subject is that of the record's topic, if the topic is known. Each context of a registry counts its own numbers, and the
	// registry finds the context by the subject.
	Subject string
	// Optional says that the record can do without the schema, so it does not wait for an operator.
	Optional bool
}

// KeySubject is the subject that producers use for the keys of a topic by default.
func KeySubject(topic string) string { return topic + "-key" }

// ValueSubject is the subject that producers use for the values of a topic by default.
func ValueSubject(topic string) string { return topic + "-value" }

// String is the number, or the GUID in its usual form.
func (id ID) String() string {
	if id.Number != 0 {
		return strconv.FormatUint(uint64(id.Number), 10)
	}
	g := id.GUID
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// The headers that have the id of a schema if the key or the value does not begin with it.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// The first byte of a prefix says which kind of id follows.
const (
	byNumber, numberPrefix = 0, 1 + 4
	byGUID, guidPrefix     = 1, 1 + 16
)

// ErrNoPrefix means that a key or a value was not written with a schema registry.
var ErrNoPrefix = errors.New("it does not begin with the id of a schema")

// errLongID is about Apicurio 2, whose ids of 8 bytes count in another series than those of Confluent's API.
var errLongID = errors.New("it begins with an id of 8 bytes, as Apicurio 2 writes it: set apicurio.registry.as-confluent=true for the producer")

// Split separates the id of the schema from a key or a value. The header is the record's KeyHeader or ValueHeader, nil if it has none.
// The rest is for Decode and DecodeKey.
func Split(data, header []byte) (id ID, rest []byte, err error) {
	if header == nil {
		return splitPrefix(data)
	}
	id, indexes, err := splitPrefix(header)
	if err != nil {
		return ID{}, nil, errors.New("the header with the id of its schema is damaged")
	}
	if len(indexes) > 0 { // of a Protobuf message, which belong to the prefix
		data = slices.Concat(indexes, data)
	}
	return id, data, nil
}

func splitPrefix(data []byte) (id ID, rest []byte, err error) {
	switch {
	case len(data) >= numberPrefix && data[0] == byNumber:
		id.Number = binary.BigEndian.Uint32(data[1:])
		if id.Number == 0 && len(data) >= numberPrefix+4 {
			return id, nil, errLongID
		}
		if id.Number != 0 && int32(id.Number) > 0 {
			return id, data[numberPrefix:], nil
		}
	case len(data) >= guidPrefix && data[0] == byGUID:
		return ID{GUID: [16]byte(data[1:])}, data[guidPrefix:], nil
	}
	return ID{}, nil, ErrNoPrefix
}

// AppendPrefix appends what stands before the keys and values that are written with the schema of this number.
func AppendPrefix(dst []byte, number uint32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, byNumber), number)
}

// A Source has the schemas of one registry.
type Source interface {
	// Schema gives the schema with an id. If the error is not ErrPending, asking again is of no use.
	Schema(id ID) (*Schema, error)
}

// What the errors of a Source wrap.
var (
	// ErrUnknown means that the registry has no such schema.
	ErrUnknown = errors.New("it has no such schema")
	// ErrRefused means that the registry does not give an optional schema, which may exist nevertheless.
	ErrRefused = errors.New("the registry does not give the schema")
	// ErrPending means that the registry has not answered yet, or cannot be reached. Nothing is known to be wrong with the record.
	ErrPending = errors.New("the schema is not known yet")
)

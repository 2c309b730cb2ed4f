package protocol

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// An Address names one function instance.
type Address struct {
	Type TypeName
	ID   string
}

// String returns namespace/name/id.
func (a Address) String() string { return a.Type.Namespace + "/" + a.Type.Name + "/" + a.ID }

// Fields of Address: 1 namespace, 2 type, 3 id.

// AppendAddress appends a as the protobuf message Address.
func AppendAddress(dst []byte, a Address) []byte {
	dst = appendText(dst, 1, a.Type.Namespace)
	dst = appendText(dst, 2, a.Type.Name)
	return appendText(dst, 3, a.ID)
}

func sizeAddress(a Address) int {
	return sizeText(1, a.Type.Namespace) + sizeText(2, a.Type.Name) + sizeText(3, a.ID)
}

// ParseAddress reads the protobuf message Address.
func ParseAddress(b []byte) (Address, error) {
	var part [4][]byte
	for len(b) > 0 {
		var f protofield.Field
		var err error
		if f, b, err = protofield.Next(b); err != nil {
			return Address{}, fmt.Errorf("parse address: %w", err)
		}
		if f.Number > 3 || !f.IsBytes(f.Number) {
			continue
		}
		if part[f.Number], err = f.Text(); err != nil {
			return Address{}, fmt.Errorf("parse address: %w", err)
		}
	}
	return newAddress(part[1], part[2], part[3]), nil
}

// newAddress copies the three texts out of their buffer in one allocation.
func newAddress(namespace, name, id []byte) Address {
	all := string(namespace) + string(name) + string(id)
	n, m := len(namespace), len(namespace)+len(name)
	return Address{Type: TypeName{Namespace: all[:n], Name: all[n:m]}, ID: all[m:]}
}

// CompareAddresses orders addresses as a state store has their rows: by namespace, name and id, and each of these by its length
// before its bytes.
func CompareAddresses(a, b Address) int {
	return cmp.Or(
		compareStrings(a.Type.Namespace, b.Type.Namespace),
		compareStrings(a.Type.Name, b.Type.Name),
		compareStrings(a.ID, b.ID))
}

func compareStrings(a, b string) int {
	switch {
	case len(a) == len(b):
		return cmp.Compare(a, b)
	case len(a) < 128 && len(b) < 128:
		return cmp.Compare(len(a), len(b))
	}
	// Not the numbers: a length above 127 has several bytes, the lowest bits first.
	return bytes.Compare(binary.AppendUvarint(nil, uint64(len(a))), binary.AppendUvarint(nil, uint64(len(b))))
}

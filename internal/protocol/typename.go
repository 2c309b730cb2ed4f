// Package protocol reads and writes the StateFun request-reply protocol: ToFunction and FromFunction,
// addresses, type names and typed values, as 3.x has them and, at the edge, as 2.x does (Generation).
//
// The codec is written by hand over protowire so that a request is put together from bytes that are
// already encoded. An argument is spliced from answer to row to request and never decoded on the way;
// fields that this version does not know therefore survive byte for byte.
// Append functions allocate nothing but the growth of dst. What a parse function returns as []byte is
// a view of its input (with no spare capacity); strings are copies.
package protocol

import (
	"fmt"
	"strings"
)

// UnsetType is the type of a state whose specification names none.
const UnsetType = "io.statefun.types/unset"

// A TypeName names a function type, an egress or the type of a value.
type TypeName struct{ Namespace, Name string }

// ParseTypeName splits namespace/name. As in StateFun slashes at the end are dropped; what is left must
// hold exactly one, and a name behind it. The namespace may be empty.
func ParseTypeName(s string) (TypeName, error) {
	trimmed := strings.TrimRight(s, "/")
	namespace, name, found := strings.Cut(trimmed, "/")
	if !found || strings.Contains(name, "/") {
		return TypeName{}, fmt.Errorf("type name %q is not of the form namespace/name", s)
	}
	return TypeName{Namespace: namespace, Name: name}, nil
}

// SplitTypeName is the reverse of String for the name of something that exists, and takes any text: messages may go to functions whose names
// ParseTypeName refuses. A namespace may have slashes then, a name has none.
func SplitTypeName(s string) TypeName {
	i := strings.LastIndexByte(s, '/')
	return TypeName{Namespace: s[:max(i, 0)], Name: s[i+1:]}
}

// String returns namespace/name.
func (t TypeName) String() string { return t.Namespace + "/" + t.Name }

// stateType returns the one spelling of a state's type name, as values of one state are compared by it.
func stateType(s string) (string, error) {
	if s == "" {
		return UnsetType, nil
	}
	if s[len(s)-1] != '/' && strings.Count(s, "/") == 1 { // as nearly always
		return s, nil
	}
	if _, err := ParseTypeName(s); err != nil {
		return "", err
	}
	return strings.TrimRight(s, "/"), nil
}

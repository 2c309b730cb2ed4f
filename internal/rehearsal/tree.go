package rehearsal

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
)

// A tree is a value as package json decodes it, with numbers as json.Number. These types are among its leaves too.
type (
	// text is bytes that are no JSON, or the value of a simple type.
	text string
	// binary is bytes that are no text.
	binary string
	// absent stands where another tree has a field.
	absent struct{}
)

// MarshalText shows the bytes inside of JSON.
func (b binary) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode([]byte("base64:"), []byte(b)), nil
}

// deepest is the level from which on a value is compared as a whole.
const deepest = 32

// treeOf takes a value apart if it is JSON or protobuf. The fields of protobuf are called by their numbers.
func treeOf(typename string, b []byte) any {
	if values.IsWrapped(typename) {
		if decoded, err := values.Decode(typename, b); err == nil {
			b = []byte(decoded)
		}
	}
	if tree, is := jsonTree(b); is {
		return tree
	}
	if strings.HasPrefix(typename, "type.googleapis.com/") { // its bytes may look like text
		if tree, is := protobufTree(b, 0); is {
			return tree
		}
	}
	return bytesTree(b, 0)
}

// jsonTree reads an object or an array.
func jsonTree(b []byte) (tree any, is bool) {
	b = bytes.TrimSpace(b)
	if len(b) == 0 || b[0] != '{' && b[0] != '[' || !utf8.Valid(b) {
		return nil, false
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	err := d.Decode(&tree)
	return tree, err == nil && d.InputOffset() == int64(len(b))
}

func bytesTree(b []byte, depth int) any {
	if utf8.Valid(b) && !bytes.ContainsFunc(b, func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' }) {
		return text(b)
	}
	if tree, is := protobufTree(b, depth); is {
		return tree
	}
	return binary(b)
}

func protobufTree(b []byte, depth int) (tree map[string]any, is bool) {
	tree = map[string]any{}
	for len(b) > 0 {
		f, rest, err := protofield.Next(b)
		if err != nil || f.Type == protowire.StartGroupType || depth >= deepest {
			return nil, false
		}
		key, value := strconv.Itoa(int(f.Number)), protobufField(f, depth)
		switch earlier := tree[key].(type) {
		case nil:
			tree[key] = value
		case []any:
			tree[key] = append(earlier, value)
		default:
			tree[key] = []any{earlier, value}
		}
		b = rest
	}
	return tree, true
}

func protobufField(f protofield.Field, depth int) any {
	switch f.Type {
	case protowire.VarintType:
		return json.Number(strconv.FormatInt(int64(f.Varint()), 10))
	case protowire.BytesType:
		return bytesTree(f.Value, depth+1)
	}
	return text(fmt.Sprintf("%#x", f.Value)) // only the schema knows whether it is an integer
}

// show is a tree for people.
func show(tree any) string {
	switch v := tree.(type) {
	case absent:
		return "nothing"
	case text:
		if v != "" {
			return string(v)
		}
	}
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(tree) // every tree has a form in JSON
	return strings.TrimSuffix(b.String(), "\n")
}

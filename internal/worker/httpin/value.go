package httpin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// typePrefix is what a media type begins with that names the type of the value itself, as in StateFun's playground.
const typePrefix = "application/vnd."

// byteOrderMark is what some programs on Windows write before UTF-8. RFC 8259 lets a reader of JSON ignore it, and few readers do.
const byteOrderMark = "\uFEFF"

// typeOf tells by the media type of a body which type its value has. Unless the function takes whole requests, no form of a web page, and no
// script of another site without the consent of this one, can send any of these media types: so nobody is made to send a message by a page
// that he looks at.
func typeOf(contentType string, f *module.HTTPFunction) (typename string, isJSON bool, err error) {
	if takesRequests(f) {
		return f.ValueType, false, nil
	}
	kind, _, _ := strings.Cut(contentType, ";")
	kind = strings.TrimSpace(kind)
	if len(kind) > len(typePrefix) && strings.EqualFold(kind[:len(typePrefix)], typePrefix) {
		name, err := protocol.ParseTypeName(kind[len(typePrefix):])
		if err == nil && name.Namespace != "" {
			return name.String(), false, checkType(name, f)
		}
	}
	kind = strings.ToLower(kind)
	if kind == "application/json" || strings.HasPrefix(kind, "application/") && strings.HasSuffix(kind, "+json") {
		return f.ValueType, true, nil
	}
	return "", false, fmt.Errorf("the Content-Type is %.100q: send application/json, or %sNAMESPACE/NAME to name the type of the value; "+
		"forms and other bodies need valueType: %s in the module, or in Python web=sf.WebRequest, or in Go sf.Web[sf.WebRequest]",
		contentType, typePrefix, protocol.WebRequestType)
}

// checkType says why a client may not send a value of a type. The error does not tell whether the function knows the type.
func checkType(name protocol.TypeName, f *module.HTTPFunction) error {
	switch {
	case name.Namespace == protocol.HTTPNamespace:
		return fmt.Errorf("a value of type %.100s comes from the worker only, for example as the answer of a service", name)
	case name.String() != f.ValueType && !slices.Contains(f.Types, name.String()):
		return fmt.Errorf("web clients cannot send a value of type %.100q to this function: "+
			"add it to types in the module's HTTP ingress, or in Python to web=[…], or in Go as a further sf.Web", name.String())
	}
	return nil
}

// valueOf makes the value of a type from a body. One that is not what it says would only fail in the function, again and again.
func valueOf(typename string, isJSON bool, body []byte) ([]byte, error) {
	if isJSON {
		body = bytes.TrimPrefix(body, []byte(byteOrderMark))
	}
	switch {
	case isJSON && !(json.Valid(body) && utf8.Valid(body)):
		return nil, errors.New("the body is not JSON in UTF-8, as its Content-Type says")
	case !values.IsWrapped(typename):
		return body, nil
	}
	value, err := values.Encode(typename, string(body)) // the types that every SDK has are written as text
	if err != nil || !utf8.Valid(body) {
		return nil, fmt.Errorf("the body is no value of type %s: send it as text", typename)
	}
	return value, nil
}

package module

import (
	"github.com/statefun-kafka/statefun-kafka/internal/connectjson"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/webnames"
)

// These names were exported for the worker's own use. They stay because released versions have them.

// ConnectPayload returns the payload of JSON that Kafka Connect has written with its schema. Any other text is returned as it is.
//
// Deprecated: An ingress with ValueConnectJSON decodes such values.
func ConnectPayload(text []byte) []byte { return connectjson.Payload(text) }

// ConnectData is ConnectPayload with each decimal as a string of its digits, such as "19.90", instead of base64.
// The error wraps ErrConnectTooLarge if the digits take the data past limit bytes.
//
// Deprecated: An ingress with ValueConnectJSON decodes such values.
func ConnectData(text []byte, limit int) ([]byte, error) { return connectjson.Data(text, limit) }

// ErrConnectTooLarge means that the digits of its decimals make a payload larger than the caller allows.
//
// Deprecated: It belongs to ConnectData.
var ErrConnectTooLarge = connectjson.ErrTooLarge

// JSONKey returns the id for a key that is JSON.
//
// Deprecated: Use KeyConnectJSON.ID, which also accepts a key with its schema.
func JSONKey(text []byte) (string, error) { return connectjson.ID(text) }

// GetsHeader reports whether a request header reaches the function.
//
// Deprecated: The worker applies Headers by itself.
func (f *HTTPFunction) GetsHeader(name string) bool { return webnames.HeaderPasses(f.Headers, name) }

// GetsParameter reports whether a query parameter, given by its decoded name, reaches the function.
//
// Deprecated: The worker applies Query by itself.
func (f *HTTPFunction) GetsParameter(name string) bool {
	return webnames.ParameterPasses(f.Query, name)
}

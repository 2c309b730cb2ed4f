package statefun

import "encoding/json"

// A WebRequest is the whole request of a web client, such as a webhook. A function gets it if the module gives it the valueType
// statefun.http/WebRequest.
type WebRequest struct {
	Method string `json:"method"`
	// Headers has Content-Type and the headers that the module names, by their lower-case names.
	Headers map[string]string `json:"headers"`
	// Query has the parameters that the module names, as the client has written them. url.ParseQuery reads them.
	Query string `json:"query"`
	// Body has the exact bytes, which a signature needs.
	Body []byte `json:"body"`
}

// WebRequestType is the type of the messages that are a WebRequest.
var WebRequestType = JSON[WebRequest]("statefun.http/WebRequest")

// A Request is what a function sends to an HTTP egress. The worker makes it after the commit.
type Request struct {
	// Path follows the URL of the egress, and may have a query.
	Path string `json:"path,omitempty"`
	// Method is POST if it is empty.
	Method  string            `json:"method,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
	// The body is one of JSON, Text and Bytes. JSON is any value that encoding/json can write.
	JSON  any    `json:"json,omitempty"`
	Text  string `json:"text,omitempty"`
	Bytes []byte `json:"base64,omitempty"`
	// Key is the idempotency key. Without one, the worker chooses it.
	Key string `json:"key,omitempty"`
	// Tag comes back with the answer, as JSON.
	Tag any `json:"tag,omitempty"`
	// Answer is new(false) if the function wants no answer.
	Answer *bool `json:"answer,omitempty"`
	// Share names requests that have one turn together, such as those of one tenant.
	Share string `json:"share,omitempty"`
}

// An Answer is what has become of a Request, and also what a function replies to a web client.
type Answer struct {
	// Status is 0 if the service has not answered. Error then says why.
	Status int `json:"status,omitempty"`
	// Headers have lower-case names.
	Headers map[string]string `json:"headers,omitempty"`
	// The body is one of JSON, Text and Bytes.
	JSON  json.RawMessage `json:"json,omitempty"`
	Text  string          `json:"text,omitempty"`
	Bytes []byte          `json:"base64,omitempty"`
	// Tag is the tag of the request.
	Tag   json.RawMessage `json:"tag,omitempty"`
	Error string          `json:"error,omitempty"`
}

// The types of the messages that are a Request and an Answer.
var (
	RequestType = JSON[Request]("statefun.http/Request")
	AnswerType  = JSON[Answer]("statefun.http/Answer")
)

package module

import "time"

// HTTPEgress is a service to which functions send HTTP requests. The worker makes them after the commit, and the function gets each answer
// as a message.
type HTTPEgress struct {
	ID TypeName
	// URL is what all requests lie below: http or https, without user, query and fragment. It is kept as it is written. It may have secrets in its
	// path: people see Shown.
	URL string
	// Functions is the key endpoint, and Endpoint is the endpoint that serves these functions. Such an egress has no URL, certificates or log-in
	// of its own, but those of the endpoint. Both are zero for an egress with a URL.
	Functions Pattern
	Endpoint  *Endpoint
	// Headers are added to each request, sorted by their names. None is given twice.
	Headers []HTTPHeader
	// KeyHeader is the header with the id of a request, which is the same in each repeat. It is none of Headers.
	KeyHeader string
	// Concurrent and PerSecond are limits of the whole application, of which a worker has the share of its partitions. PerSecond 0: no limit.
	Concurrent int
	PerSecond  int
	// PerAddress is how many requests of one address are made at once. 1 keeps their order.
	PerAddress int
	// Timeout is for an attempt.
	Timeout time.Duration
	// Drain is what the egress asks for as Application.Drain, if the module gives none there; 0: nothing.
	Drain time.Duration
	// MaxAttempts is 1 or more.
	MaxAttempts int
	// GiveUpAfter is how long after the function has sent it a request is still made.
	GiveUpAfter    time.Duration
	MaxAnswerBytes int64
	// MaxWaiting is how many requests wait in a worker before functions that send there are not called.
	MaxWaiting int
	// Paused keeps all requests waiting.
	Paused bool
	// TrustCACerts, ClientCert, ClientKey and ClientKeyPassword are files as in a Transport.
	TrustCACerts, ClientCert, ClientKey, ClientKeyPassword string
	inPath                                                 []filling // of the URL, see Shown
	Position
}

// HTTPHeader is a header that a module adds to requests. However it is printed or encoded, a secret is left out.
type HTTPHeader struct {
	Name, Value string
	shown       string // see Shown
}

// HTTPIngress is an address at which the worker takes requests of web clients for functions.
type HTTPIngress struct {
	// Listen is HOST:PORT. Without a host it is every address of the machine.
	Listen string
	// TLSCert and TLSKey are files; empty: no TLS.
	TLSCert, TLSKey string
	// Tokens is the file with those that clients may show; empty: only the worker's user may ask, except for anonymous functions.
	Tokens string
	// Origins are those whose web pages may ask, each as a browser sends it, such as https://shop.example.com.
	Origins []string
	// Functions are those that may be asked, each once.
	Functions []HTTPFunction
	// Wait is how long a client waits for an answer at most before it is told where to fetch it. 0: it is told at once.
	Wait time.Duration
	// KeepAnswers is how long an answer is kept for a repeated request.
	KeepAnswers  time.Duration
	MaxBodyBytes int64
	// MaxOpen is how many requests wait for an answer in a worker.
	MaxOpen int
	Position
}

// HTTPFunction is a function that web clients can send messages to, or whose states they can read.
type HTTPFunction struct {
	Function TypeName
	// ValueType is the type of a body that is JSON. With statefun.http/WebRequest, the message is the whole request, whatever its body is.
	// It is empty if clients can only read.
	ValueType string
	// Read names the states that a GET of an address returns, each once. Without any, clients cannot read.
	Read []string
	// Answer says that the client waits for an answer of the function, not only for the commit of its message.
	Answer bool
	// Types are the message types that clients may send, ValueType first.
	Types []string
	// Headers and Query name the request headers and the query parameters that reach the function. A name that ends with a star stands
	// for all names that begin like it, except for those of secrets.
	Headers, Query []string
	// Anonymous says that clients need no token, because the function checks who they are.
	Anonymous bool
	// Handshake says that GET and HEAD are messages too, unless they fetch an answer. Some senders of webhooks try their URL so.
	Handshake bool
	// KeyHeader is a header that takes the place of Idempotency-Key in the requests that have it. It may be empty.
	KeyHeader string
	Position
}

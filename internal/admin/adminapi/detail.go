package adminapi

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// Detail has the facts that only the text of an error of this API tells. The commands of 0.9.0 read
// the same phrases during a rolling upgrade, so the phrases must stay as they are.
type Detail struct {
	Parameter        string // the query parameter at fault, if there is one
	Fault            string // what is wrong with that parameter
	AboutCertificate bool   // with status 401: the client's certificate is missing or not valid
}

const (
	listsAllPaths = "openapi.json lists all paths"
	listingCalls  = "list the recorded calls"
)

// parameterFault matches what explain makes of huma's error about a query parameter.
var parameterFault = regexp.MustCompile(`(?s)^query\.(\w+): (.*)`)

// unknownPath is the detail for a path that the API does not have.
func unknownPath(path string) string {
	return fmt.Sprintf("there is no %s; %s/%s. A / in a name is written %%2F", path, Prefix, listsAllPaths)
}

// IsUnknownPath reports whether a detail says that the API lacks a path. Such a 404 says nothing of
// what is stored.
func IsUnknownPath(detail string) bool { return strings.Contains(detail, listsAllPaths) }

// ParseDetail reads the detail of an error that a worker has answered with.
func ParseDetail(text string) Detail {
	d := Detail{AboutCertificate: strings.Contains(text, access.ClientCertificate)}
	if parts := parameterFault.FindStringSubmatch(text); parts != nil {
		d.Parameter, d.Fault = parts[1], parts[2]
	}
	return d
}

// WhyNoCalls returns the cause in the detail of an error about a list of recorded calls.
func WhyNoCalls(text string) string { return strings.TrimPrefix(text, listingCalls+": ") }

var (
	// addressSubject is how an error about an address begins.
	addressSubject = regexp.MustCompile(`^[a-z-]+ (to )?address "([^"\\]|\\.)*": `)
	// requestPart is how one begins that is about a part of the request.
	requestPart = regexp.MustCompile(`^(?:query|path|body)\.(\w+): `)
	// adviceForPrograms removes what nobody can do in a form.
	adviceForPrograms = strings.NewReplacer("; read it again and send its ETag as If-Match", "", ", or abandon the call with ?abandon=true", "")
)

// ForPeople returns the detail of an error as a form shows it: without the address, the words of HTTP and a full stop.
func ForPeople(detail string) string {
	text := addressSubject.ReplaceAllString(detail, "")
	for _, kind := range []error{control.ErrConflict, control.ErrInvalid, control.ErrNotFound} {
		if _, why, is := strings.Cut(text, kind.Error()+": "); is {
			text = why
			break
		}
	}
	if strings.HasPrefix(text, "body.bytes: ") {
		return "the value is not in base64"
	}
	return strings.TrimSuffix(adviceForPrograms.Replace(requestPart.ReplaceAllString(text, `the field "$1" is wrong: `)), ".")
}

package adminapi

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
)

// Detail has the facts that only the text of an error of this API tells. Clients and workers of different versions meet, so the phrases in this file
// must stay as they are.
type Detail struct {
	Parameter        string // the query parameter at fault, if there is one
	Fault            string // what is wrong with that parameter
	UnknownParameter bool   // the worker's version does not have that parameter
	UnknownPath      bool   // the worker's version does not have the path
	UnknownEntries   bool   // the worker's version cannot import entries of maps
	AboutCertificate bool   // with status 401: the client's certificate is missing or not valid
}

const (
	listsAllPaths = "openapi.json lists all paths"
	listingCalls  = "list the recorded calls"
)

// parameterFault matches what explain makes of huma's error about a query parameter.
var parameterFault = regexp.MustCompile(`(?s)^query\.(\w+): (.*)`)

// unknownKey matches the error with which a worker without maps refuses a whole import that has an entry.
var unknownKey = regexp.MustCompile(`body\.values\[\d+\]\.key: unexpected property`)

// unknownPath is the detail for a path that the API does not have.
func unknownPath(path string) string {
	return fmt.Sprintf("there is no %s; %s/%s. A / in a name is written %%2F", path, Prefix, listsAllPaths)
}

// ParseDetail reads the detail of an error that a worker has answered with.
func ParseDetail(text string) Detail {
	d := Detail{UnknownPath: strings.Contains(text, listsAllPaths), AboutCertificate: strings.Contains(text, access.ClientCertificate)}
	d.UnknownEntries = unknownKey.MatchString(text)
	if parts := parameterFault.FindStringSubmatch(text); parts != nil {
		d.Parameter, d.Fault, d.UnknownParameter = parts[1], parts[2], strings.HasPrefix(parts[2], "unknown")
	}
	return d
}

// WhyNoCalls returns the cause in the detail of an error about a list of recorded calls.
func WhyNoCalls(text string) string { return strings.TrimPrefix(text, listingCalls+": ") }

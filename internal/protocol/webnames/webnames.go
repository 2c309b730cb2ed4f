// Package webnames decides which headers and query parameters of a web client's request reach a function. Whatever reaches a function is also in
// Kafka, in dead letters and in recordings.
package webnames

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/httprequest"
)

// HeaderPasses reports whether a request header reaches a function that lists these headers.
func HeaderPasses(listed []string, name string) bool {
	return selects(listed, name) && CheckHeader(name) == nil
}

// ParameterPasses reports whether a query parameter, given by its decoded name, reaches a function that lists these parameters.
func ParameterPasses(listed []string, name string) bool {
	return selects(listed, name) && CheckParameter(name) == nil
}

// selects reports whether a name is in a list, in any case. An element that ends with a star stands for the names that begin like it, except
// for those of secrets: proxies and senders add such headers without the module's author knowing.
func selects(list []string, name string) bool {
	return slices.ContainsFunc(list, func(element string) bool {
		prefix, isPattern := strings.CutSuffix(element, "*")
		if !isPattern {
			return strings.EqualFold(element, name)
		}
		return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix) && !LooksSecret(name)
	})
}

var secretName = regexp.MustCompile(`(?i)token|secret|passw|credential|authoriz|authenticat|cookie|session|jwt|assertion|oidc|` +
	`(api|access|functions|subscription|sas)[-_]?key|(^|[-_])auth($|[-_])|^(key|code)$`)

// LooksSecret reports whether a header or a parameter of this name usually carries a secret.
func LooksSecret(name string) bool { return secretName.MatchString(name) }

// CheckHeader says why a request header cannot reach a function. The names of the worker's metadata have a slash, so it refuses those too.
func CheckHeader(name string) error {
	switch strings.ToLower(name) {
	case "authorization", "proxy-authorization", "cookie":
		return fmt.Errorf("header %s has credentials, which never reach a function: remove it", name)
	case "content-encoding", "accept-encoding", "statefun-forwarded":
		return fmt.Errorf("header %s is for the worker itself: remove it", name)
	}
	return httprequest.CheckHeaderName(name)
}

// CheckParameter refuses the parameter in which RFC 6750 puts a bearer token.
func CheckParameter(name string) error {
	if strings.EqualFold(name, "access_token") {
		return errors.New("parameter access_token has credentials, which never reach a function: remove it")
	}
	return nil
}

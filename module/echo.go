package module

import (
	"net/url"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/redact"
)

// shortestInQuery is the length from which a value in the query of a URL is taken for a secret. Shorter ones are words and versions.
const shortestInQuery = 12

// HideURLSecrets takes the secrets of the endpoint's URL out of the beginning of an error page:
// servers and gateways repeat the URL that they refuse.
func (e *Endpoint) HideURLSecrets(text string) string {
	var secrets []redact.Secret
	add := func(value string, unescape func(string) (string, error)) {
		secrets = append(secrets, redact.New(value, shortestSecret, redact.LongPieces))
		if decoded, err := unescape(value); err == nil && decoded != value {
			secrets = append(secrets, redact.New(decoded, shortestSecret, redact.LongPieces))
		}
	}
	for _, one := range e.inPath {
		add(one.value, url.PathUnescape)
	}
	_, query, _ := strings.Cut(e.URLPathTemplate, "?")
	for parameter := range strings.SplitSeq(query, "&") {
		if _, value, _ := strings.Cut(parameter, "="); len(value) >= shortestInQuery {
			add(value, url.QueryUnescape)
		}
	}
	return redact.Hide(text, "…", secrets...)
}

package registry

import (
	"encoding/base64"
	"net/http"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/redact"
)

const (
	// quotedBytes bounds what an error takes from the other side.
	quotedBytes = 1000

	// shortestSecret is the length below which a text would be found in ordinary words.
	shortestSecret = 3
)

// hideCredentials takes the credentials of a request out of a text. Registries and proxies may repeat them in their errors, which go
// to the log, to /readyz and into dead letters.
func hideCredentials(request *http.Request, text string) string {
	var secrets []redact.Secret
	for _, value := range credentials(request) {
		secrets = append(secrets, redact.New(value, shortestSecret, redact.Pieces))
	}
	return redact.HideHead(text, quotedBytes, "…", secrets...)
}

// credentials gives the secrets of a request.
func credentials(request *http.Request) []string {
	_, token, _ := strings.Cut(request.Header.Get("Authorization"), " ")
	secrets := []string{token}
	user, password, basic := request.BasicAuth()
	if token == "" && request.URL.User != nil {
		user, basic = request.URL.User.Username(), true
		password, _ = request.URL.User.Password()
	}
	if basic {
		pair := user + ":" + password
		secrets = []string{pair, password, base64.StdEncoding.EncodeToString([]byte(pair))}
		if password == "" {
			secrets = append(secrets, user)
		}
	}
	return secrets
}

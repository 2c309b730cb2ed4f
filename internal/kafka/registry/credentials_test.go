package registry

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/leaks"
)

func TestErrorsDoNotRepeatCredentials(t *testing.T) {
	const secret = "Zq7/Xw+Kv9Jy4Qz8"
	type login struct{ user, property string }
	each(t, map[string]login{
		"a password":          {property: "basic.auth.user.info=ann:" + secret},
		"a short password":    {property: "basic.auth.user.info=ann:Zq7"},
		"a token":             {property: "bearer.auth.token=" + secret + strings.Repeat("Jy4", 200)},
		"a password in a URL": {user: "ann:" + url.QueryEscape(secret) + "@"},
		"a token in a URL":    {user: url.QueryEscape(secret) + "@"},
	}, func(t *testing.T, l login) {
		var header string
		address := serve(t, func(w http.ResponseWriter, r *http.Request) {
			header = r.Header.Get("Authorization")
			user, password, _ := r.BasicAuth()
			if r.URL.Path == "/schemas/ids/2" {
				w.Header().Set("Location", "http://[denied "+header)
				w.WriteHeader(http.StatusFound)
				return
			}
			w.WriteHeader(http.StatusUnauthorized)
			_ = json.NewEncoder(w).Encode(StatusError{Message: fmt.Sprintf("denied %.20s, %s %s %s %s", header, user, password, url.QueryEscape(password), header)})
		})
		c := open(t, declared(strings.Replace(address, "//", "//"+l.user, 1), strings.Fields(l.property)...), Options{})
		for _, err := range []error{once(t, c, 1), once(t, c, 2), c.Check(t.Context())[0]} {
			_, token, _ := strings.Cut(header, " ")
			for _, part := range []string{"Zq7", "Kv9", "Jy4", token[:8]} {
				if text := fmt.Sprint(err); strings.Contains(text, part) || !strings.Contains(text, "denied") {
					t.Errorf("%s is in: %s", part, text)
				}
			}
		}
	})
}

func TestNoSecretLeaksFromAnErrorOfARegistry(t *testing.T) {
	leaks.Check(t, "…", func(secret, text string) string {
		return hideCredentials(&http.Request{URL: &url.URL{User: url.UserPassword("ann", secret)}}, text)
	})
}

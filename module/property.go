package module

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// What stands in the place of secrets: of the value of a property, of who logs in by a URL, and of its query.
const (
	redacted      = "[hidden]"
	redactedUser  = "xxxxx"
	redactedQuery = "?…"
)

// A Property is one entry of the properties of an ingress or egress: a Java name and its value as text.
// However it is printed or encoded, the value of a secret is left out.
type Property struct {
	Key, Value string
	Position
	written string // the value with its placeholders; empty: none is for a secret
	unread  bool   // see Unread
}

// Unread reports whether the value is not known, because something is wrong with it that the module's problems name.
func (p Property) Unread() bool { return p.unread }

// Secret reports whether the value of a property of this name must never be shown.
func Secret(key string) bool {
	key = strings.ToLower(key)
	for _, part := range []string{"password", "secret", "jaas", "token", "credential", "keystore.key", "private", "passphrase", "user.info", "api.key", "apikey"} {
		if strings.Contains(key, part) {
			return true
		}
	}
	return strings.HasSuffix(key, "assertion") || strings.HasSuffix(key, "api_key") // fields of a request for a token; assertion.file is only a path
}

var (
	urlUser  = regexp.MustCompile(`://[^/?#\s]*@`)
	urlQuery = regexp.MustCompile(`(://[^?\s]*)\?\S+`)
)

// Shown returns the value, with its placeholders if one is for a secret, or a stand-in when it is a secret. Of URLs it leaves out who logs in and the query.
func (p Property) Shown() string {
	if Secret(p.Key) || strings.Contains(strings.ToLower(p.Value), "password=") {
		return redacted
	}
	return urlQuery.ReplaceAllString(urlUser.ReplaceAllString(cmp.Or(p.written, p.Value), "://"+redactedUser+"@"), "$1"+redactedQuery)
}

// String returns key=value without secrets.
func (p Property) String() string { return p.Key + "=" + p.Shown() }

// GoString is String, so that %#v shows no secret either.
func (p Property) GoString() string { return fmt.Sprintf("%q", p.String()) }

// MarshalJSON encodes key and value without secrets.
func (p Property) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"key": p.Key, "value": p.Shown()})
}

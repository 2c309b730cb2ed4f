package httpout

import (
	"encoding/base64"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/redact"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// shortestEcho is the length from which on a secret is looked for in answers. A shorter one could be there by chance.
	shortestEcho = 8
	// shortestInError is that length for the error of a connection.
	shortestInError = 6
	// redacted stands in an answer for a secret of the module.
	redacted = "[hidden]"
)

// A reach says in which answers a secret is hidden. The less certain it is that a text is the secret, the fewer answers may be changed.
type reach int

const (
	inDenials reach = iota // a word or a number, which any answer may have by chance
	inErrors               // it may be the id of an account, which a successful answer rightly has
	inAll
)

var (
	// credentialName finds the names of headers and placeholders that are for nothing but credentials. A routing key or a public key is none.
	credentialName = regexp.MustCompile(`(?i)(auth|authorization|authentication|cookie|token|secret|password|jwt|` +
		`(api|access|auth|secret|private|subscription|license|functions)[-_.]?key)($|\})`)
	// formatName finds the headers that only say how to read a request or write its answer, whichever file their values are from.
	formatName = regexp.MustCompile(`(?i)^(accept|content-)|version$`)
	// oneWord is a short word or number.
	oneWord = regexp.MustCompile(`^([A-Za-z][a-z]{0,14}|[0-9]{1,15})$`)
	// ordinary is what no program makes up as a secret: words without digits, such as an e-mail address, or a date.
	ordinary = regexp.MustCompile(`^([A-Z]?[^A-Z0-9]*|[^A-Za-z]*)$`)
	// withScheme is the value of a header such as Authorization.
	withScheme = regexp.MustCompile(`^([A-Za-z][\w-]*) +(\S+)$`)
)

// An echo is a secret that a service may repeat in its answer, from where it would reach state, recordings and web clients.
type echo struct {
	secret redact.Secret
	reach  reach
}

// echoesOf lists the secrets in the headers and the URL of an egress.
func echoesOf(e *module.HTTPEgress, headers []module.HTTPHeader) (all []echo) {
	add := func(credential bool, secrets ...string) {
		for _, secret := range secrets {
			if len(secret) >= shortestEcho {
				all = append(all, echo{redact.New(secret, shortestEcho, redact.Whole), reachOf(secret, credential)})
			}
		}
	}
	for _, h := range headers {
		if h.Shown() != h.Value && !formatName.MatchString(h.Name) {
			add(credentialName.MatchString(h.Name) || credentialName.MatchString(h.Shown()), credentialsOf(h.Value)...)
		}
	}
	shown := e.Shown()
	for segment := range strings.SplitSeq(e.URL, "/") {
		if !strings.Contains(shown, segment) {
			decoded, _ := url.PathUnescape(segment)                                                   // empty after an error
			add(credentialName.MatchString(shown+"/"), slices.Compact([]string{segment, decoded})...) // only its placeholders have names
		}
	}
	return all
}

// secretsInErrors lists what is hidden in the error of a connection, which may quote a malformed answer. No function gets that text, so the
// values of all headers are hidden, and also pieces of those that are secrets.
func secretsInErrors(e *module.HTTPEgress, headers []module.HTTPHeader, echoes []echo) (all []redact.Secret) {
	add := func(values ...string) {
		for _, value := range values {
			all = append(all, redact.New(value, shortestInError, redact.Whole))
		}
	}
	for _, h := range headers {
		add(h.Value)
		add(strings.Fields(h.Value)...)
	}
	if u, err := url.Parse(e.URL); err == nil && e.Shown() != e.URL { // the path has secrets
		add(strings.Split(u.EscapedPath(), "/")...)
	}
	for _, one := range echoes {
		one.secret.Match = redact.LongPieces
		if one.reach == inAll {
			one.secret.Match = redact.Beginning
		}
		all = append(all, one.secret)
	}
	return all
}

// reachOf says where to hide a secret. Credential is set if its name says that it is one.
func reachOf(secret string, credential bool) reach {
	switch {
	case credential && !oneWord.MatchString(secret):
		return inAll
	case ordinary.MatchString(secret):
		return inDenials
	}
	return inErrors
}

// credentialsOf returns the value of a header without its scheme, and what Basic has encoded in it. Some services take their key as the user,
// with no password or a single letter.
func credentialsOf(value string) []string {
	parts := withScheme.FindStringSubmatch(value)
	if parts == nil {
		return []string{value}
	}
	scheme, token := parts[1], parts[2]
	pair, err := base64.StdEncoding.DecodeString(token)
	if err != nil || !strings.EqualFold(scheme, "basic") {
		return []string{token}
	}
	user, password, _ := strings.Cut(string(pair), ":")
	if len(password) <= 1 {
		return []string{token, user}
	}
	return []string{token, password}
}

// hideEchoes takes secrets out of the body and the headers of an answer.
func (o *outcome) hideEchoes(echoes []echo) {
	match := redact.Whole // a successful answer may list other keys by their beginnings
	if o.status >= 400 {
		match = redact.Truncated
	}
	secrets := make([]redact.Secret, 0, 8)
	for _, e := range echoes {
		if e.reach == inErrors && o.status < 400 || e.reach == inDenials && !o.denied() {
			continue
		}
		e.secret.Match = match
		secrets = append(secrets, e.secret)
	}
	if len(secrets) == 0 {
		return
	}
	o.body = redact.HideBytes(o.body, redacted, secrets...)
	for _, values := range o.headers {
		for i := range values {
			values[i] = redact.Hide(values[i], redacted, secrets...)
		}
	}
}

// renewEvery bounds how often the module is read for a service that does not accept its headers.
const renewEvery = 250 * time.Millisecond

// renewal is the state of the search for new secrets, which attempts make one at a time.
type renewal struct {
	sync.Mutex
	looked time.Time
	said   string // the last error in the log
}

// renew reads the module again after the service has denied a request with these headers: another program may have put a new token into its
// file. It reports whether there are other headers now.
func (s *Service) renew(denied *ownHeaders) bool {
	if s.Reload == nil || len(denied.list) == 0 {
		return false
	}
	s.renewal.Lock()
	defer s.renewal.Unlock()
	if s.client.own.Load() == denied && time.Since(s.renewal.looked) >= renewEvery {
		s.readHeaders()
		s.renewal.looked = time.Now()
	}
	return s.client.own.Load() != denied
}

func (s *Service) readHeaders() {
	m, err := s.Reload()
	if err != nil {
		if err.Error() != s.renewal.said {
			s.Logger.Warn("an HTTP egress denies requests, and the module cannot be read for new headers", "egress", s.Egress.ID.String(), "error", err)
		}
		s.renewal.said = err.Error()
		return
	}
	s.renewal.said = ""
	// The secrets for another URL must not go to this one.
	at := slices.IndexFunc(m.HTTPEgresses, func(e module.HTTPEgress) bool { return e.ID == s.Egress.ID && e.URL == s.Egress.URL })
	if at >= 0 && s.route.Load().leadsTo(m.HTTPEgresses[at].Endpoint) && s.client.use(m.HTTPEgresses[at].Headers) {
		s.Logger.Info("an HTTP egress denies requests: using the module's new headers from now on", "egress", s.Egress.ID.String())
	}
}

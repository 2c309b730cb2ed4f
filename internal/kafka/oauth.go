package kafka

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/login"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// tokenPatience is how long one login asks an endpoint that is down; the client tries the login again by its own rules.
	tokenPatience = 10 * time.Second

	// Java's defaults of sasl.login.connect.timeout.ms and sasl.login.read.timeout.ms together.
	tokenTimeout = 20 * time.Second
)

// The properties that choose the grant of RFC 7523, in which an assertion stands for the whole client: Java's class, or librdkafka's name.
const (
	retrieverClass  = "sasl.oauthbearer.jwt.retriever.class"
	bearerRetriever = "JwtBearerJwtRetriever"
	grantType       = "sasl.oauthbearer.grant.type"
)

// A tokenSource gives the tokens of OAUTHBEARER: by the client credentials of RFC 6749 from an endpoint, from a file that somebody else
// keeps fresh, or from a cloud. It holds secrets: never print it.
type tokenSource struct {
	login.Client // without a URL, Google's libraries fetch the tokens

	plain      bool // Google's tokens are given as they are, not in the form of its brokers
	forBrokers bool
	extensions map[string]string
	tls        *stores // for the endpoint; nil: the system's authorities

	gate    chan struct{} // holds one while a token is looked at or fetched
	token   string
	refresh time.Time             // from when on another is fetched
	expires time.Time             // from when on this one is of no use
	endless bool                  // only a refusal ends this one
	refused atomic.Bool           // brokers did not take the token
	paused  atomic.Pointer[error] // the last failure with which the endpoint has asked for a pause
}

func newTokenSource() *tokenSource {
	return &tokenSource{Client: login.NewClient(tokenTimeout), extensions: map[string]string{}, gate: make(chan struct{}, 1)}
}

// ofCloud says whether a cloud gives tokens without a secret of the module.
func (d *draft) ofCloud() bool {
	return d.google() || d.amazon() || d.given(metadataType) || d.given("sasl.oauthbearer.assertion.file")
}

func (d *draft) google() bool {
	return className(d.value("sasl.login.callback.handler.class")) == googleHandler
}

// tokens is the mechanism OAUTHBEARER.
func (d *draft) tokens(config module.Property, l jaasLogin) *way {
	if d.amazon() {
		return d.aws("OAUTHBEARER", config, l)
	}
	s := d.tokenSource(config, l)
	if s == nil {
		return nil
	}
	missing := "correct the URL, or what the module gives to it"
	switch {
	case d.google():
		missing = "name a key file in GOOGLE_APPLICATION_CREDENTIALS, or give the machine or pod a service account"
	case s.Machine:
		missing = "give the machine a managed identity, and name it in " + metadataQuery
	}
	return &way{
		missing: missing, Mechanism: s, open: s.open, forget: func() { s.refused.Store(true) },
		source: func() string { return "a token from " + s.from() },
		advice: "check the scope or audience of the token, and that the cluster trusts its issuer; the worker asks for a new token",
	}
}

// tokenSource reads the properties of OAUTHBEARER. The newer names beat the options of the login, as in Java.
func (d *draft) tokenSource(config module.Property, l jaasLogin) *tokenSource {
	option := func(property, name string) string {
		if v := d.value(property); v != "" {
			return v
		}
		return l.options[name]
	}
	s := newTokenSource()
	s.ID, s.Secret = option("sasl.oauthbearer.client.credentials.client.id", "clientId"), option("sasl.oauthbearer.client.credentials.client.secret", "clientSecret")
	s.Scope, s.AssertionFile = option("sasl.oauthbearer.scope", "scope"), d.value("sasl.oauthbearer.assertion.file")
	if strings.EqualFold(d.value("sasl.oauthbearer.header.urlencode"), "true") {
		s.Style = login.EncodedBasic
	}
	options := map[string]module.Property{}
	for name, value := range l.options {
		options[name] = module.Property{Key: name, Value: value, Position: config.Position}
	}
	s.forBrokers, s.Parameters, s.tls = true, tokenParameters(options, "parameter_"), d.endpointStores(options)
	if !d.google() && (!d.grant(s) || !d.tokenEndpoint(config, s)) {
		return nil
	}
	for name, value := range l.options {
		if extension, ok := strings.CutPrefix(name, "extension_"); ok {
			s.extensions[extension] = value
		}
	}
	if d.login > 0 {
		s.HTTP.Timeout = d.login
	}
	return s
}

// grant reads whether the assertion is the grant.
func (d *draft) grant(s *tokenSource) (ok bool) {
	at, grant := d.values[grantType], d.value(grantType)
	if className(d.value(retrieverClass)) == bearerRetriever {
		at, grant = d.values[retrieverClass], login.BearerGrant
	}
	switch {
	case grant == "" || grant == "client_credentials":
	case grant == login.BearerGrant && s.AssertionFile != "":
		s.AssertionIsGrant = true
	case s.Secret != "":
		d.warn(at, fmt.Sprintf("property %s has no effect: tokens are asked for with the client's secret", at.Key))
	case grant == login.BearerGrant:
		d.problem(at, fmt.Sprintf("property %s needs an assertion", at.Key), noAssertions)
		return false
	default:
		d.problem(at, fmt.Sprintf("property %s: %q is not supported", at.Key, grant), "use client_credentials or "+login.BearerGrant)
		return false
	}
	return true
}

// tokenEndpoint reads where tokens come from, and whether there is what it asks for.
func (d *draft) tokenEndpoint(config module.Property, s *tokenSource) (ok bool) {
	const key = "sasl.oauthbearer.token.endpoint.url"
	at, given := d.values[key]
	text := d.value(key)
	if kind := d.value(metadataType); kind != "" && kind != "none" {
		if kind != azureMachine {
			d.problem(d.values[metadataType], fmt.Sprintf("property %s: %q is not supported: use %s", metadataType, kind, azureMachine), "")
			return false
		}
		s.Machine = true
		if !given {
			at, given, text = d.values[metadataType], true, azureEndpoint()
		}
	}
	if !given {
		d.problem(config, "property "+key+" is missing: tokens come from there, or from a file as file:///path", "")
		return false
	}
	var err error
	s.URL, err = url.Parse(text)
	switch {
	case err != nil:
		d.problem(at, "property "+key+": is not a URL", "")
	case s.URL.Scheme == "file" && s.URL.Path != "":
		return true
	case s.URL.Scheme != "https" && s.URL.Scheme != "http" || s.URL.Host == "":
		d.problem(at, "property "+key+": is not a URL of https, http or file", "write https://host/path")
	case s.Machine:
		return d.azureQuery(at, s)
	case s.AssertionFile == "" && !s.hasClient():
		d.problem(config, "property sasl.jaas.config: has no clientId or no clientSecret", "")
	default:
		return true
	}
	return false
}

// from says where tokens come from.
func (s *tokenSource) from() string {
	if s.URL == nil {
		return "Google's application default credentials"
	}
	return s.URL.Redacted()
}

// hasClient reports whether the endpoint can know the client, by its secret or by its certificate.
func (s *tokenSource) hasClient() bool {
	return s.ID != "" && (s.Secret != "" || s.tls != nil && s.tls.own != nil)
}

// tokenParameters reads the options of a login that are fields of the request for a token. An option with the prefix can name any field.
func tokenParameters(options map[string]module.Property, prefix string) url.Values {
	form := url.Values{"resource": strings.Fields(options["resource"].Value)}
	for name, p := range options {
		if field, has := strings.CutPrefix(name, prefix); has || name == "audience" {
			form.Set(field, p.Value)
		}
	}
	return form
}

// endpointStores reads the ssl.* options of the login, which are for the endpoint alone.
func (d *draft) endpointStores(options map[string]module.Property) *stores {
	of := newDraft(nil)
	for name, p := range options {
		if strings.HasPrefix(name, "ssl.") {
			of.values[name] = p
		}
	}
	if len(of.values) == 0 {
		return nil
	}
	s := of.stores()
	d.problems = append(d.problems, of.problems...)
	return s
}

// open reads the stores of the endpoint.
func (s *tokenSource) open() *storeError {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: s.HTTP.Timeout, DisableKeepAlives: true}
	if s.Machine {
		transport.Proxy = nil // only the machine itself is answered
	}
	if s.tls != nil {
		config, err := s.tls.load()
		if err != nil {
			return err
		}
		transport.TLSClientConfig = config
	}
	s.HTTP.Transport = transport
	return nil
}

// Name is sasl.Mechanism's.
func (s *tokenSource) Name() string { return "OAUTHBEARER" }

// Authenticate is sasl.Mechanism's.
func (s *tokenSource) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	return oauth.Oauth(s.auth).Authenticate(ctx, host)
}

// auth is called by the client at each login and before each end of a session. One token serves all its connections.
func (s *tokenSource) auth(ctx context.Context) (oauth.Auth, error) {
	select {
	case s.gate <- struct{}{}:
	case <-ctx.Done():
		return oauth.Auth{}, fmt.Errorf("wait for a token for OAUTHBEARER: %w", ctx.Err())
	}
	defer func() { <-s.gate }()
	if now := s.Now(); s.refused.Load() || s.token == "" || !now.Before(s.refresh) {
		err := s.renew(ctx, !s.refused.Load() && now.Before(s.expires))
		if err != nil && (!s.Now().Before(s.expires) || s.endless && s.refused.Load()) {
			return oauth.Auth{}, fmt.Errorf("get a token for OAUTHBEARER from %s: %w", s.from(), err)
		}
		if err == nil {
			s.refused.Store(false)
		}
	}
	return oauth.Auth{Token: s.token, Extensions: s.extensions}, nil
}

// renew asks until there is a token, the endpoint refuses, or its patience is at an end. While the old token still serves, logins do not wait
// for an endpoint that fails: it is asked once, and again by a later login.
func (s *tokenSource) renew(ctx context.Context, serves bool) error {
	began, first := time.Now(), 100*time.Millisecond
	if s.Machine {
		first = azurePause
	}
	for wait := first; ; wait = backoff.Next(wait, first, tokenPatience) {
		token, life, err := s.fetch(ctx)
		now := s.Now()
		if err == nil {
			s.token, s.refresh, s.expires, s.endless = token, now.Add(life/5*4), now.Add(life), life == login.UntilRefused
			return nil
		}
		if serves {
			s.refresh = now.Add(min(tokenPatience, s.expires.Sub(now)/2))
			return err
		}
		passing, lasts := login.Passing(err), time.Duration(0)
		if s.Machine {
			passing, lasts = azurePassing(err)
		}
		wait = max(wait, login.Pause(err, now))
		if !passing || time.Since(began)+wait > tokenPatience+lasts {
			return err
		}
		if !backoff.Sleep(ctx, wait) {
			return err
		}
	}
}

// fetch gets one token, and how long it lives from now on. During a pause that the endpoint has asked for, it repeats the endpoint's answer.
func (s *tokenSource) fetch(ctx context.Context) (token string, life time.Duration, err error) {
	if last := s.paused.Load(); last != nil && login.Pause(*last, s.Now()) > 0 {
		return "", 0, *last
	}
	if s.URL != nil {
		token, life, err = s.Fetch(ctx)
	} else {
		bounded, cancel := context.WithTimeout(ctx, s.HTTP.Timeout)
		defer cancel()
		token, life, err = s.fromGoogle(bounded)
	}
	if login.Pause(err, s.Now()) > 0 {
		s.paused.Store(new(err))
	}
	if s.forBrokers && life == login.UntilRefused { // A broker that refuses a token closes the connection, which may abort a transaction.
		life = login.UnknownLife
	}
	return token, life, err
}

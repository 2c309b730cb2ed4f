package kafka

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// tokenBytes bounds the answer of a token endpoint, and a token in a file.
	tokenBytes = 64 << 10

	// tokenPatience is how long one login asks an endpoint that is down; the client tries the login again by its own rules.
	tokenPatience = 10 * time.Second

	// Java's defaults of sasl.login.connect.timeout.ms and sasl.login.read.timeout.ms together.
	tokenTimeout = 20 * time.Second

	// unknownLife is for a token that does not say when it ends.
	unknownLife = time.Minute
)

// The properties that choose the grant of RFC 7523, in which an assertion stands for the whole client: Java's class, or librdkafka's name.
const (
	retrieverClass  = "sasl.oauthbearer.jwt.retriever.class"
	bearerRetriever = "JwtBearerJwtRetriever"
	grantType       = "sasl.oauthbearer.grant.type"
	bearerGrant     = "urn:ietf:params:oauth:grant-type:jwt-bearer"
)

// A tokenSource gives the tokens of OAUTHBEARER: by the client credentials of RFC 6749 from an endpoint, from a file that somebody else
// keeps fresh, or from a cloud. It holds secrets: never print it.
type tokenSource struct {
	endpoint   *url.URL // nil: Google's libraries know it
	id, secret string
	scope      string
	encoded    bool   // id and secret are form-encoded in the header, as RFC 6749 asks for and Java does not
	assertion  string // a file that stands for the secret; empty: there is a secret
	bearer     bool   // the assertion is the grant, and there is no client
	plain      bool   // Google's tokens are given as they are, not in the form of its brokers
	azure      bool   // the endpoint knows the machine that asks
	extensions map[string]string
	tls        *stores // for the endpoint; nil: the system's authorities
	client     *http.Client
	now        func() time.Time

	gate    chan struct{} // holds one while a token is looked at or fetched
	token   string
	refresh time.Time   // from when on another is fetched
	expires time.Time   // from when on this one is of no use
	refused atomic.Bool // brokers did not take the token
}

func newTokenSource() *tokenSource {
	return &tokenSource{
		extensions: map[string]string{}, gate: make(chan struct{}, 1), now: time.Now,
		client: &http.Client{Timeout: tokenTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }},
	}
}

// ofCloud says whether a cloud gives tokens without a secret of the module.
func (d *draft) ofCloud() bool {
	return d.google() || d.amazon() || d.given(metadataType) || d.given("sasl.oauthbearer.assertion.file")
}

func (d *draft) google() bool {
	return className(d.value("sasl.login.callback.handler.class")) == googleHandler
}

// tokens is the mechanism OAUTHBEARER.
func (d *draft) tokens(config module.Property, l login) *way {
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
	case s.azure:
		missing = "give the machine a managed identity, and name it in " + metadataQuery
	}
	return &way{
		missing: missing, Mechanism: s, open: s.open, forget: func() { s.refused.Store(true) },
		source: func() string { return "a token from " + s.from() },
		advice: "check the scope or audience of the token, and that the cluster trusts its issuer; the worker asks for a new token",
	}
}

// tokenSource reads the properties of OAUTHBEARER. The newer names beat the options of the login, as in Java.
func (d *draft) tokenSource(config module.Property, l login) *tokenSource {
	option := func(property, name string) string {
		if v := d.value(property); v != "" {
			return v
		}
		return l.options[name]
	}
	s := newTokenSource()
	s.id, s.secret = option("sasl.oauthbearer.client.credentials.client.id", "clientId"), option("sasl.oauthbearer.client.credentials.client.secret", "clientSecret")
	s.scope, s.assertion = option("sasl.oauthbearer.scope", "scope"), d.value("sasl.oauthbearer.assertion.file")
	s.encoded = strings.EqualFold(d.value("sasl.oauthbearer.header.urlencode"), "true")
	if !d.google() && (!d.grant(s) || !d.tokenEndpoint(config, s)) {
		return nil
	}
	for name, value := range l.options {
		if extension, ok := strings.CutPrefix(name, "extension_"); ok {
			s.extensions[extension] = value
		}
	}
	s.tls = d.endpointStores(config, l)
	if d.login > 0 {
		s.client.Timeout = d.login
	}
	return s
}

// grant reads whether the assertion is the grant.
func (d *draft) grant(s *tokenSource) (ok bool) {
	at, grant := d.values[grantType], d.value(grantType)
	if className(d.value(retrieverClass)) == bearerRetriever {
		at, grant = d.values[retrieverClass], bearerGrant
	}
	switch {
	case grant == "" || grant == "client_credentials":
	case grant == bearerGrant && s.assertion != "":
		s.bearer = true
	case s.secret != "":
		d.warn(at, fmt.Sprintf("property %s has no effect: tokens are asked for with the client's secret", at.Key))
	case grant == bearerGrant:
		d.problem(at, fmt.Sprintf("property %s needs an assertion", at.Key), noAssertions)
		return false
	default:
		d.problem(at, fmt.Sprintf("property %s: %q is not supported", at.Key, grant), "use client_credentials or "+bearerGrant)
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
		s.azure = true
		if !given {
			at, given, text = d.values[metadataType], true, azureEndpoint()
		}
	}
	if !given {
		d.problem(config, "property "+key+" is missing: tokens come from there, or from a file as file:///path", "")
		return false
	}
	var err error
	s.endpoint, err = url.Parse(text)
	switch {
	case err != nil:
		d.problem(at, "property "+key+": is not a URL", "")
	case s.endpoint.Scheme == "file" && s.endpoint.Path != "":
		return true
	case s.endpoint.Scheme != "https" && s.endpoint.Scheme != "http" || s.endpoint.Host == "":
		d.problem(at, "property "+key+": is not a URL of https, http or file", "write https://host/path")
	case s.azure:
		return d.azureQuery(at, s)
	case s.assertion == "" && (s.id == "" || s.secret == ""):
		d.problem(config, "property sasl.jaas.config: has no clientId or no clientSecret", "")
	default:
		return true
	}
	return false
}

// from says where tokens come from.
func (s *tokenSource) from() string {
	if s.endpoint == nil {
		return "Google's application default credentials"
	}
	return s.endpoint.Redacted()
}

// endpointStores reads the ssl.* options of the login, which are for the endpoint alone.
func (d *draft) endpointStores(config module.Property, l login) *stores {
	of := newDraft(nil)
	for name, value := range l.options {
		if strings.HasPrefix(name, "ssl.") {
			of.values[name] = module.Property{Key: name, Value: value, Position: config.Position}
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
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: s.client.Timeout, DisableKeepAlives: true}
	if s.azure {
		transport.Proxy = nil // only the machine itself is answered
	}
	if s.tls != nil {
		config, err := s.tls.load()
		if err != nil {
			return err
		}
		transport.TLSClientConfig = config
	}
	s.client.Transport = transport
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
	if now := s.now(); s.refused.Load() || s.token == "" || !now.Before(s.refresh) {
		err := s.renew(ctx, !s.refused.Load() && now.Before(s.expires))
		if err != nil && !s.now().Before(s.expires) {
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
	if s.azure {
		first = azurePause
	}
	for wait := first; ; wait = backoff.Next(wait, first, tokenPatience) {
		token, life, err := s.fetch(ctx)
		now := s.now()
		if err == nil {
			s.token, s.refresh, s.expires = token, now.Add(life/5*4), now.Add(life)
			return nil
		}
		if serves {
			s.refresh = now.Add(min(tokenPatience, s.expires.Sub(now)/2))
			return err
		}
		var passing *passingError
		if !errors.As(err, &passing) || time.Since(began)+wait > tokenPatience+passing.lasts {
			return err
		}
		if !backoff.Sleep(ctx, wait) {
			return err
		}
	}
}

// A passingError is worth another request.
type passingError struct {
	error
	lasts time.Duration // how long the endpoint is known to fail in this way; zero: it is not known
}

func (e *passingError) Unwrap() error { return e.error }

// fetch gets one token, and how long it lives from now on.
func (s *tokenSource) fetch(ctx context.Context) (string, time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, s.client.Timeout)
	defer cancel()
	if s.endpoint == nil {
		return s.fromGoogle(ctx)
	}
	if s.endpoint.Scheme == "file" {
		return s.fromFile()
	}
	request, err := s.request(ctx)
	if err != nil {
		return "", 0, err
	}
	response, err := s.client.Do(request)
	if err != nil {
		if wrapped, ok := errors.AsType[*url.Error](err); ok {
			err = wrapped.Err // without the URL, which is named already
		}
		return "", 0, &passingError{error: err}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, tokenBytes+1))
	switch {
	case err != nil:
		return "", 0, &passingError{error: fmt.Errorf("read its answer: %w", err)}
	case len(body) > tokenBytes:
		return "", 0, fmt.Errorf("its answer has more than %d bytes", tokenBytes)
	case response.StatusCode == http.StatusOK || response.StatusCode == http.StatusCreated:
		return s.granted(body)
	case s.azure:
		return "", 0, azureRefusal(response.StatusCode, body)
	}
	return "", 0, refusal(response.StatusCode, body)
}

// request is what the endpoint is asked.
func (s *tokenSource) request(ctx context.Context) (*http.Request, error) {
	method, form := http.MethodPost, url.Values{"grant_type": {"client_credentials"}}
	if s.scope != "" {
		form.Set("scope", s.scope)
	}
	switch {
	case s.azure:
		method, form = http.MethodGet, nil
	case s.assertion != "":
		text, err := tokenIn(s.assertion) // each time, for it is valid for an hour or so
		if err != nil {
			return nil, err
		}
		if s.bearer {
			form.Set("grant_type", bearerGrant)
			form.Set("assertion", text)
			break
		}
		form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		form.Set("client_assertion", text)
		if s.id != "" {
			form.Set("client_id", s.id)
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, s.endpoint.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return nil, errors.New("the URL cannot be asked")
	}
	request.Header.Set("Accept", "application/json")
	if s.azure {
		request.Header.Set("Metadata", "true")
		return request, nil
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if s.assertion == "" {
		id, secret := s.id, s.secret
		if s.encoded {
			id, secret = url.QueryEscape(id), url.QueryEscape(secret)
		}
		request.SetBasicAuth(id, secret)
	}
	return request, nil
}

// refusal tells what the endpoint says of itself, by the form of RFC 6749; its free text may hold anything.
func refusal(status int, body []byte) error {
	var said struct {
		Error string `json:"error"`
	}
	_ = json.Unmarshal(body, &said)
	err := fmt.Errorf("it answers with status %d %.100q", status, said.Error)
	if status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout {
		return &passingError{error: err}
	}
	return err
}

// granted reads the answer of an endpoint. Brokers go by the end in the token's claims, which is earlier than expires_in says if the endpoint
// has kept the answer for a while.
func (s *tokenSource) granted(body []byte) (string, time.Duration, error) {
	var answer struct {
		Token   string      `json:"access_token"`
		IDToken string      `json:"id_token"`   // all that Google gives for an assertion with an audience
		Seconds json.Number `json:"expires_in"` // Azure's machines give it in quotes
	}
	err := json.Unmarshal(body, &answer)
	token := cmp.Or(strings.TrimSpace(answer.Token), strings.TrimSpace(answer.IDToken))
	if err != nil || token == "" {
		return "", 0, errors.New("its answer is not JSON with an access_token or an id_token")
	}
	life, known := s.lifeOf(token)
	if seconds, err := answer.Seconds.Float64(); err == nil && seconds > 0 {
		said := time.Duration(min(seconds, longestWire.Seconds()) * float64(time.Second))
		if !known || life == 0 || said < life { // a token that has ended when it comes shows that this machine's clock is ahead
			life = said
		}
	}
	return token, life, nil
}

func (s *tokenSource) fromFile() (string, time.Duration, error) {
	token, err := tokenIn(s.endpoint.Path)
	if err != nil {
		return "", 0, err
	}
	// The file is small and may change at any time.
	life, _ := s.lifeOf(token)
	return token, min(life, unknownLife), nil
}

func tokenIn(path string) (string, error) {
	file, err := os.Open(filepath.FromSlash(path))
	if err != nil {
		return "", err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, tokenBytes+1))
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(text))
	if token == "" || len(token) > tokenBytes {
		return "", fmt.Errorf("the file %s has no token, or more than %d bytes", path, tokenBytes)
	}
	return token, nil
}

// claims are what a token says of itself. They are empty if it is no JWT.
type claims struct {
	Expires float64 `json:"exp"`
	Email   string  `json:"email"`
}

func claimsOf(token string) (said claims) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return claims{}
	}
	text, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(parts[1], "="))
	if err != nil || json.Unmarshal(text, &said) != nil {
		return claims{}
	}
	return said
}

// lifeOf reads the end of a token out of its claims, if it is a JWT and says so.
func (s *tokenSource) lifeOf(token string) (life time.Duration, known bool) {
	end := claimsOf(token).Expires
	if end <= 0 || end > 1<<40 {
		return unknownLife, false
	}
	return max(0, time.Unix(int64(end), 0).Sub(s.now())), true
}

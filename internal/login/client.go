// Package login gets the tokens with which a worker logs in: from a token server by OAuth's client credentials (RFC 6749, RFC 7523), or from a file.
//
// A Client fetches one token at a time and keeps none. Kafka's clients and schema registries use it directly, because they ask seldom and can
// wait. Functions and services are called thousands of times a second, so a Login keeps their token ready, and a goroutine renews it early.
//
// No error and no line of the log has a token or a secret.
package login

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

const (
	// tokenBytes bounds the answer of a token server, and a token in a file.
	tokenBytes = 64 << 10

	// UnknownLife is how long a token is taken to be valid for sure if it does not say when it ends.
	UnknownLife = time.Minute
	// UntilRefused is the life that Fetch gives such a token of a token server. Servers that leave out the end also limit their log-ins.
	UntilRefused = 100 * 365 * 24 * time.Hour
	// longestLife keeps a huge expires_in from overflowing a Duration.
	longestLife = math.MaxInt32 * time.Millisecond

	// BearerGrant is the grant of RFC 7523, in which an assertion stands for the whole client.
	BearerGrant = "urn:ietf:params:oauth:grant-type:jwt-bearer"

	byteOrderMark = "\ufeff"
)

// A Style is a way to send the secret of a client. Token servers disagree about it.
type Style int

// The styles.
const (
	PlainBasic   Style = iota // in the header Authorization, as Java's Kafka client sends it
	EncodedBasic              // the same with id and secret form-encoded, as RFC 6749 asks for
	InForm                    // as client_id and client_secret in the body
)

// A Client fetches tokens. It holds secrets: never print it.
type Client struct {
	// URL is that of the token server. With the scheme file, it names a file that another program keeps fresh.
	URL        *url.URL
	ID, Secret string
	Scope      string
	// Style is the one that is tried first.
	Style Style
	// Parameters are further fields of the form. They replace the client's own.
	Parameters url.Values
	// AssertionFile stands for the secret. If AssertionIsGrant, it stands for the whole client.
	AssertionFile    string
	AssertionIsGrant bool
	// Machine says that the server knows the machine that asks, as Azure's metadata service does. It gets a GET without credentials.
	Machine bool

	HTTP *http.Client
	Now  func() time.Time

	accepted bool // the token server has accepted Style
}

// NewClient returns a client that waits so long for a token. It follows no redirect, which would get the secret.
func NewClient(timeout time.Duration) Client {
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return Client{Now: time.Now, HTTP: &http.Client{Timeout: timeout, CheckRedirect: stay}}
}

// Fetch gets one token, and how long it lives from now on.
func (c *Client) Fetch(ctx context.Context) (token string, life time.Duration, err error) {
	if c.fromFile() {
		if token, err = tokenIn(c.URL.Path); err != nil {
			return "", 0, err
		}
		life, _ = c.lifeOf(token)
		return token, min(life, UnknownLife), nil // The file is small and may change at any time.
	}
	styles := c.styles()
	for i, style := range styles {
		token, life, failure := c.ask(ctx, style)
		if failure == nil {
			c.Style, c.accepted = style, true
		}
		if !mayBeOfStyle(failure) {
			return token, life, failure
		}
		if Pause(failure, c.Now()) > 0 { // The next style has its turn after the pause.
			c.Style = styles[(i+1)%len(styles)]
			return "", 0, failure
		}
		if weight(failure) > weight(err) {
			err = failure
		}
	}
	return "", 0, err
}

// styles returns each way to send the secret until the token server has accepted one, and from then on only that one. RFC 6749 demands
// EncodedBasic, but some servers do not decode it, and others want the style for which the client is registered.
func (c *Client) styles() []Style {
	switch {
	case c.Secret == "" || c.AssertionFile != "" || c.Machine:
		return []Style{InForm} // A client that is known by its certificate names itself there (RFC 8705).
	case c.accepted:
		return []Style{c.Style}
	}
	all := []Style{EncodedBasic, InForm, PlainBasic}
	if escaped(c.ID+c.Secret) == c.ID+c.Secret {
		all = all[:2] // both kinds of Basic make the same request
	}
	first := max(0, slices.Index(all, c.Style))
	return slices.Concat(all[first:], all[:first])
}

// ask makes one request for a token.
func (c *Client) ask(ctx context.Context, style Style) (token string, life time.Duration, err error) {
	request, err := c.request(ctx, style)
	if err != nil {
		return "", 0, err
	}
	response, err := c.HTTP.Do(request)
	if err != nil {
		if wrapped, ok := errors.AsType[*url.Error](err); ok {
			err = wrapped.Err // without the URL, which the caller names
		}
		return "", 0, &NoAnswer{err}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, tokenBytes+1))
	switch {
	case err != nil:
		return "", 0, &NoAnswer{fmt.Errorf("read its answer: %w", err)}
	case len(body) > tokenBytes:
		return "", 0, fmt.Errorf("its answer has more than %d bytes", tokenBytes)
	}
	refusal := NewRefusal(response, body, c.Now())
	if refusal.claimsSuccess() {
		token, life, err = c.granted(body)
		if err == nil || refusal.Code == "" && !refusal.page {
			return token, life, err
		}
	}
	if c.Secret != "" && strings.Contains(refusal.Code, c.Secret) {
		refusal.Code = ""
	}
	return "", 0, refusal
}

func (c *Client) fromFile() bool { return c.URL.Scheme == "file" }

// request is what the token server is asked.
func (c *Client) request(ctx context.Context, style Style) (*http.Request, error) {
	method, body := http.MethodGet, ""
	if !c.Machine {
		form, err := c.form(style)
		if err != nil {
			return nil, err
		}
		maps.Copy(form, c.Parameters)
		method, body = http.MethodPost, form.Encode()
	}
	request, err := http.NewRequestWithContext(ctx, method, c.URL.String(), strings.NewReader(body))
	if err != nil {
		return nil, errors.New("the URL cannot be asked")
	}
	request.Header.Set("Accept", "application/json")
	if c.Machine {
		request.Header.Set("Metadata", "true")
		return request, nil
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	switch style {
	case InForm:
	case PlainBasic:
		request.SetBasicAuth(c.ID, c.Secret)
	case EncodedBasic:
		request.SetBasicAuth(escaped(c.ID), escaped(c.Secret))
	}
	return request, nil
}

// escaped writes a space as %20, which every server decodes. Authlib leaves a plus as it is.
func escaped(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

func (c *Client) form(style Style) (url.Values, error) {
	form := url.Values{"grant_type": {"client_credentials"}}
	set := func(name, value string) {
		if value != "" {
			form.Set(name, value)
		}
	}
	set("scope", c.Scope)
	if c.AssertionFile == "" {
		if style == InForm {
			set("client_id", c.ID)
			set("client_secret", c.Secret)
		}
		return form, nil
	}
	assertion, err := tokenIn(c.AssertionFile) // each time, for it is valid for an hour or so
	if err != nil {
		return nil, err
	}
	if c.AssertionIsGrant {
		set("grant_type", BearerGrant)
		set("assertion", assertion)
		return form, nil
	}
	set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
	set("client_assertion", assertion)
	set("client_id", c.ID)
	return form, nil
}

// granted reads an answer with a token. Servers go by the end in the token's claims, which is earlier than expires_in says if the token server
// has kept the answer for a while. The token_type is not read: servers spell Bearer in many ways, and no other type is asked for.
func (c *Client) granted(body []byte) (string, time.Duration, error) {
	var answer struct {
		Token   string          `json:"access_token"`
		IDToken string          `json:"id_token"`   // all that Google gives for an assertion with an audience
		Seconds json.RawMessage `json:"expires_in"` // Azure gives it in quotes
	}
	err := json.Unmarshal(bytes.TrimPrefix(body, []byte(byteOrderMark)), &answer)
	token := cmp.Or(strings.TrimSpace(answer.Token), strings.TrimSpace(answer.IDToken))
	if err != nil || token == "" {
		return "", 0, errors.New("its answer is not JSON with an access_token or an id_token")
	}
	life, known := c.lifeOf(token)
	if seconds, err := strconv.ParseFloat(strings.Trim(string(answer.Seconds), `"`), 64); err == nil && seconds > 0 {
		said := time.Duration(min(seconds, longestLife.Seconds()) * float64(time.Second))
		if !known || life == 0 || said < life { // a token that has ended when it comes shows that this machine's clock is ahead
			life = said
		}
	}
	if life == UntilRefused {
		life = c.lifeByOtherNames(body)
	}
	return token, life, nil
}

// lifeByOtherNames reads the end of a token from the fields that some servers have in the place of expires_in: as seconds, a Unix time or a date.
func (c *Client) lifeByOtherNames(body []byte) time.Duration {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(bytes.TrimPrefix(body, []byte(byteOrderMark)), &fields) // granted has read it
	for _, name := range []string{"expiresIn", "expires", "expires_at", "expires_on", "expiresAt"} {
		if life, _ := backoff.ParseRetryAfter(strings.Trim(string(fields[name]), `"`), time.Second, c.Now(), longestLife); life > 0 {
			return life
		}
	}
	return UntilRefused
}

// tokenIn opens the file anew each time, because Kubernetes replaces it through a link.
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
	token := strings.TrimSpace(strings.TrimPrefix(string(text), byteOrderMark))
	if token == "" || len(text) > tokenBytes {
		return "", fmt.Errorf("the file %s has no token, or more than %d bytes", path, tokenBytes)
	}
	return token, nil
}

// Claims are what a token says of itself.
type Claims struct {
	Expires float64 `json:"exp"`
	Email   string  `json:"email"`
}

// ClaimsOf reads the claims of a token without checking its signature. They are empty if the token is no JWT.
func ClaimsOf(token string) (said Claims) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return Claims{}
	}
	text, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(parts[1], "="))
	if err != nil || json.Unmarshal(text, &said) != nil {
		return Claims{}
	}
	return said
}

// lifeOf reads the end of a token out of its claims, if it is a JWT and says so.
func (c *Client) lifeOf(token string) (life time.Duration, known bool) {
	end := ClaimsOf(token).Expires
	if end <= 0 || end > 1<<40 {
		return UntilRefused, false
	}
	return max(0, time.Unix(int64(end), 0).Sub(c.Now())), true
}

// nearby finds the names that only a cluster or a machine knows: those of Kubernetes' services, and of containers.
var nearby = regexp.MustCompile(`(?i)(^[^.]+|\.svc|\.local|\.docker\.internal)\.?$`)

// ProxyFor returns the proxy that the environment names for a server; nil: none. Docker and Kubernetes' installers set the variables for
// whole machines, and a proxy cannot reach a server nearby, but would get its secrets.
func ProxyFor(u *url.URL) (*url.URL, error) {
	if ip := net.ParseIP(u.Hostname()); ip.IsPrivate() || ip == nil && nearby.MatchString(u.Hostname()) {
		return nil, nil
	}
	return http.ProxyFromEnvironment(&http.Request{URL: u})
}

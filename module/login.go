package module

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// A Login says where the worker gets the token that it sends to some endpoints and HTTP egresses. It has either TokenFile, or TokenURL and
// ClientID with ClientSecret, AssertionFile or only ClientCert. However it is printed or encoded, its secrets are left out.
type Login struct {
	// For has the functions of endpoints, such as shop/*, and the ids of HTTP egresses. Each names exactly one of them: it is no pattern.
	For []string
	// TokenURL gives tokens for OAuth client credentials. Scope and Audience may be empty.
	TokenURL, ClientID, ClientSecret, Scope, Audience string
	// Header is the request header with the token. Default: Authorization.
	Header string
	// TokenFile has a token that is fixed, or that another program keeps fresh. AssertionFile has a JWT that replaces ClientSecret.
	TokenFile, AssertionFile string
	// Resource has the resource indicators of RFC 8707, with spaces between them.
	Resource string
	// Parameters are further fields of the request for a token. They may hold secrets.
	Parameters map[string]string
	// TrustCACerts, ClientCert, ClientKey and ClientKeyPassword are files as in a Transport, for the token server.
	TrustCACerts, ClientCert, ClientKey, ClientKeyPassword string
	// shownParameters are the Parameters of a file without their secrets.
	shownParameters map[string]string
	// secretFrom is the placeholder that gave all of ClientSecret, which is shown in its place; it may be empty.
	secretFrom string
	Position
}

// EndpointLogin returns the log-in of an endpoint, which is also that of its canary, or nil.
func (m *Module) EndpointLogin(functions Pattern) *Login { return m.loginFor(functions.String()) }

// EgressLogin returns the log-in of an HTTP egress, which is that of its endpoint if it has one, or nil.
func (m *Module) EgressLogin(id TypeName) *Login {
	for i := range m.HTTPEgresses {
		if e := &m.HTTPEgresses[i]; e.ID == id && e.Endpoint != nil {
			return m.EndpointLogin(e.Endpoint.Functions)
		}
	}
	return m.loginFor(id.String())
}

func (m *Module) loginFor(name string) *Login {
	for i := range m.Logins {
		if slices.Contains(m.Logins[i].For, name) {
			return &m.Logins[i]
		}
	}
	return nil
}

// clientKeys are the keys of a log-in with OAuth client credentials.
var clientKeys = []string{
	"tokenUrl", "clientId", "clientSecret", "assertionFile", "scope", "audience", "resource", "parameters",
	"trust_cacerts", "client_cert", "client_key", "client_key_password",
}

const secretExample = "clientSecret: ${directory:/run/secrets:client}"

// login reads statefun-kafka.v1/login.
func (r *reader) login(o *object) {
	o.need("for", "for: [shop/*, shop/bank]")
	l := Login{Position: o.where("for"), TokenFile: o.tokenFile("tokenFile"), AssertionFile: o.tokenFile("assertionFile")}
	l.TokenURL, l.ClientID = o.checked("tokenUrl", "", checkTokenURL), o.exactText("clientId")
	l.ClientSecret, l.secretFrom = o.clientSecret("clientSecret")
	l.Scope, l.Audience, l.Header = o.spaced("scope"), o.exactText("audience"), o.checked("header", "Authorization", checkTokenHeader)
	l.Resource = o.spaced("resource")
	l.readParameters(o.child("parameters"))
	l.readCertificates(o)
	o.misplaced("grantType", "write parameters: {grant_type: account_credentials}")
	o.misplaced("id", "a log-in has no id: write for: [shop/*]")
	o.misplaced("token", "write the token into a file, and give tokenFile: /run/secrets/token")
	o.checkTokenSource()
	if isPlainRemote(l.TokenURL) {
		r.warn(o.where("tokenUrl"), o.pathOf("tokenUrl")+": the client's secret and its tokens go to another machine without TLS", "begin the URL with https://")
	}
	for _, n := range o.names("for", "for: [shop/*, shop/bank]") {
		name, ok := n.text()
		if !ok || slices.Contains(l.For, name) {
			continue
		}
		if first, twice := r.declared.logins[name]; twice {
			n.report(fmt.Sprintf("%s has two log-ins, the first at %s", name, first.where()), "name it in one of them"+r.orOverride())
			continue
		}
		r.declared.logins[name] = n.at
		l.For = append(l.For, name)
	}
	r.module.Logins = append(r.module.Logins, l)
}

// keyOfParameter has the fields of a request for a token that a key of the log-in sets.
var keyOfParameter = map[string]string{
	"client_secret": "clientSecret", "client_assertion": "assertionFile", "scope": "scope", "audience": "audience", "resource": "resource",
}

// readParameters reads further fields of the request for a token. The rules for headers decide which of them are secrets.
func (l *Login) readParameters(given *object) {
	if given == nil {
		return
	}
	l.Parameters, l.shownParameters = map[string]string{}, map[string]string{}
	for _, name := range given.order {
		f := given.fields[name]
		if key := keyOfParameter[name]; key != "" {
			f.report("the log-in has a key of its own for this parameter", "write "+key+" beside tokenUrl")
			continue
		}
		if f.removes || !f.needText() {
			continue
		}
		value, _ := f.text() // its problem is noted
		l.Parameters[name], l.shownParameters[name] = value, HTTPHeader{Name: name, Value: value}.show(f.r.unfilled, f.r.filled)
		if value == redacted {
			f.r.unknown(f.at, f.named(redacted+" is not the secret itself: validate --print does not show secrets"), "write ${directory:PATH:FILE}")
		}
	}
}

// readCertificates reads the files for TLS with the token server.
func (l *Login) readCertificates(o *object) {
	var t Transport
	t.certificates(o)
	l.TrustCACerts, l.ClientCert, l.ClientKey, l.ClientKeyPassword = t.TrustCACerts, t.ClientCert, t.ClientKey, t.ClientKeyPassword
	for _, key := range []string{"trust_cacerts", "client_cert"} {
		if o.has(key) && strings.HasPrefix(strings.ToLower(l.TokenURL), "http:") {
			o.blame(key, "needs TLS, and tokenUrl has none", "begin tokenUrl with https://")
		}
	}
}

// tokenFile reads the path of a file with a token. It refuses the token itself, because paths are printed and logged.
func (o *object) tokenFile(key string) string {
	if looksLikeToken(o.text(key, "")) {
		o.blame(key, "looks like a token, and has to be the path of a file",
			"write the token into a file, and give "+key+": /run/secrets/token; if it is a path, begin it with ./")
		return ""
	}
	return o.file(key)
}

// plainWord matches the words that people put into the names of files, such as 2026, 20261228T0430Z, PROD, v2 and PaymentsToken.
var plainWord = regexp.MustCompile(`\b(([A-Z]?[a-z]{2,})+|[A-Z]{1,12}|v|\d{2,8}T)?\d{0,14}Z?\b`)

// looksLikeToken reports whether a text is a relative path with a part that is too long and too random for a name that people give to a file.
func looksLikeToken(text string) bool {
	const shortest, fewestOdd = 16, 5
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "/") || strings.HasPrefix(text, "file:") || filepath.IsAbs(text) {
		return false
	}
	return slices.ContainsFunc(strings.Split(text, "/"), func(part string) bool {
		odd := 0
		for _, c := range plainWord.ReplaceAllString(strings.ReplaceAll(part, "_", "-"), "") {
			if unicode.IsDigit(c) || unicode.IsUpper(c) {
				odd++
			}
		}
		return len(part) >= shortest && odd >= fewestOdd
	})
}

// checkTokenSource makes sure that a log-in has exactly one way to its token.
func (o *object) checkTokenSource() {
	switch {
	case o.has("tokenFile"):
		for _, key := range clientKeys {
			if o.has(key) {
				o.blame(key, "cannot be given with tokenFile, which has the token itself", "keep either tokenFile, or tokenUrl, clientId and clientSecret")
			}
		}
		return
	case !slices.ContainsFunc(clientKeys, o.has):
		o.report("the log-in does not say where its token comes from", "give tokenUrl, clientId and clientSecret, or tokenFile: /run/secrets/token")
		return
	case !o.has("assertionFile") && !o.has("client_cert"):
		o.need("clientSecret", secretExample+", or assertionFile: /run/secrets/assertion")
	case o.has("assertionFile") && o.has("clientSecret"):
		o.blame("assertionFile", "cannot be given with clientSecret, which it replaces", "keep one of them")
	}
	o.need("tokenUrl", "tokenUrl: https://login.example.com/token")
	o.need("clientId", "clientId: shop")
}

// exactText reads text that YAML must not have changed: it reads 007 as the number 7. No problem has the value.
func (o *object) exactText(key string) string {
	if n, ok := o.lookup(key); ok && !n.needText() {
		return ""
	}
	return o.text(key, "")
}

// needText reports whether the value is text, and notes a problem if it is not.
func (n node) needText() bool {
	if !n.isText() {
		n.report("must be text, found "+n.kind(), "put it in quotes")
	}
	return n.isText()
}

// checkTokenHeader does not quote a whole line of a header, which may have the token.
func checkTokenHeader(name string) error {
	if strings.ContainsAny(name, ": ") {
		return errors.New("must be only the name of a header: write header: X-Token, or leave the key out for Authorization with Bearer")
	}
	return CheckHeaderName(name)
}

// clientSecret reads a secret, and the placeholder if one gave all of it.
func (o *object) clientSecret(key string) (secret, placeholder string) {
	secret = o.exactText(key)
	if secret == "" {
		return "", ""
	}
	if filled := o.r.filled; len(filled) == 1 && filled[0].value == secret {
		placeholder = filled[0].placeholder
	}
	if secret == redacted {
		o.r.unknown(o.where(key), o.pathOf(key)+": "+redacted+" is not the secret itself: validate --print does not show secrets", "write "+secretExample)
	}
	if strings.ContainsFunc(secret, isControl) {
		o.blame(key, "the secret has a line feed or another control character", "write it on one line, or as "+secretExample)
	}
	return secret, placeholder
}

// spaced reads names with spaces between them, as OAuth has its scopes, or a list.
func (o *object) spaced(key string) string {
	n, ok := o.lookup(key)
	if !ok || n.kind() != "a list" {
		return o.exactText(key)
	}
	var names []string
	for _, one := range n.list() {
		if one.needText() {
			text, _ := one.text() // its problem is noted
			names = append(names, text)
		}
	}
	return strings.Join(names, " ")
}

// checkTokenURL never quotes the URL, which may have a secret.
func checkTokenURL(text string) error {
	const example = "as https://login.example.com/token"
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.Fragment != "":
		return fmt.Errorf("is not the URL of a token server: write it with scheme and host and without a fragment, %s", example)
	case u.User != nil:
		return fmt.Errorf("the URL says who logs in: give clientId and clientSecret, and write the URL %s", example)
	}
	return nil
}

// isPlainRemote reports whether requests to a URL leave this machine without TLS.
func isPlainRemote(text string) bool {
	u, err := url.Parse(strings.ReplaceAll(text, functionName, "name"))
	return err == nil && u.Scheme == "http" && !isThisMachine(u.Hostname())
}

// checkLogins compares each log-in with the endpoints and HTTP egresses that it is for.
func (r *reader) checkLogins() {
	endpoints, egresses := map[string]*Endpoint{}, map[string]*HTTPEgress{}
	var known []string
	for i := range r.module.Endpoints {
		e := &r.module.Endpoints[i]
		endpoints[e.Functions.String()], known = e, append(known, e.Functions.String())
	}
	for i := range r.module.HTTPEgresses {
		e := &r.module.HTTPEgresses[i]
		egresses[e.ID.String()], known = e, append(known, e.ID.String())
	}
	for i := range r.module.Logins {
		l := &r.module.Logins[i]
		for _, name := range l.For {
			at, endpoint, egress := r.declared.logins[name], endpoints[name], egresses[name]
			switch {
			case endpoint != nil && egress != nil: // the token of one would reach the other
				r.report(at, fmt.Sprintf("the log-in is for %s, which is both an endpoint and an HTTP egress", name), "give the HTTP egress another id")
			case endpoint != nil:
				r.checkEndpointLogin(at, endpoint)
			case egress != nil:
				r.checkEgressLogin(at, l, egress)
			case !r.lostEndpoints:
				r.report(at, fmt.Sprintf("the log-in is for %q, which is neither the functions of an endpoint nor the id of an HTTP egress", name),
					cmp.Or(r.nearest(name, known), "write it exactly as there: the module has "+someOf(known)))
			}
		}
	}
}

// addDefaultLogin gives Options.FunctionTokenFile to each endpoint that has no credentials yet. The Helm
// chart needs it, because it does not know the endpoints of a module.
func (m *Module) addDefaultLogin(tokenFile string, at Position) {
	l := Login{TokenFile: tokenFile, Header: "Authorization", Position: at}
	for i := range m.Endpoints {
		e := &m.Endpoints[i]
		if e.Transport.Kind != TransportInProcess && !hasUser(e) && m.EndpointLogin(e.Functions) == nil {
			l.For = append(l.For, e.Functions.String())
		}
	}
	if l.TokenFile != "" && len(l.For) > 0 {
		m.Logins = append(m.Logins, l)
	}
}

// hasUser reports whether the URL of an endpoint says who logs in.
func hasUser(e *Endpoint) bool {
	u, err := url.Parse(strings.ReplaceAll(e.URLPathTemplate, functionName, "name"))
	return err == nil && u.User != nil
}

func (r *reader) checkEndpointLogin(at Position, e *Endpoint) {
	if e.Transport.Kind == TransportInProcess {
		r.report(at, fmt.Sprintf("the log-in is for functions %s, which are called in this program", e.Functions), "remove them from for")
		return
	}
	if hasUser(e) && r.loginUsesAuthorization(e) {
		r.report(at, fmt.Sprintf("the URL of functions %s says who logs in, and the log-in needs the same header, Authorization", e.Functions),
			"remove user and password from the URL, or give the log-in another header, as header: X-Token")
	}
	r.warnOfPlainToken(at, "functions "+e.Functions.String(), e.URLPathTemplate)
	if e.Canary != nil {
		r.warnOfPlainToken(at, "the canary of "+e.Functions.String(), e.Canary.URLPathTemplate)
	}
}

func (r *reader) loginUsesAuthorization(e *Endpoint) bool {
	return strings.EqualFold(r.module.EndpointLogin(e.Functions).Header, "Authorization")
}

func (r *reader) checkEgressLogin(at Position, l *Login, e *HTTPEgress) {
	if slices.ContainsFunc(e.Headers, func(h HTTPHeader) bool { return strings.EqualFold(h.Name, l.Header) }) || strings.EqualFold(e.KeyHeader, l.Header) {
		r.report(at, fmt.Sprintf("the log-in sets the header %s, which HTTP egress %s at %s has already", l.Header, e.ID, e.where()),
			"remove the header there, or give the log-in another one, as header: X-Token")
	}
	r.warnOfPlainToken(at, "HTTP egress "+e.ID.String(), e.URL)
}

func (r *reader) warnOfPlainToken(at Position, target, address string) {
	if isPlainRemote(address) {
		r.warn(at, "the token for "+target+" goes to another machine without TLS", "begin the URL there with https://")
	}
}

type printedLogin struct {
	For           []printed `json:"for"`
	TokenURL      printed   `json:"tokenUrl,omitempty"`
	ClientID      printed   `json:"clientId,omitempty"`
	ClientSecret  printed   `json:"clientSecret,omitempty"`
	AssertionFile printed   `json:"assertionFile,omitempty"`
	Scope         printed   `json:"scope,omitempty"`
	Audience      printed   `json:"audience,omitempty"`
	TokenFile     printed   `json:"tokenFile,omitempty"`
	Header        printed   `json:"header"`

	Resource          printed            `json:"resource,omitempty"`
	Parameters        map[string]printed `json:"parameters,omitempty"`
	TrustCACerts      printed            `json:"trust_cacerts,omitempty"`
	ClientCert        printed            `json:"client_cert,omitempty"`
	ClientKey         printed            `json:"client_key,omitempty"`
	ClientKeyPassword printed            `json:"client_key_password,omitempty"`
}

func (l Login) print() Document {
	spec := printedLogin{
		For: printEach(l.For), TokenURL: printed(l.ShownURL()), ClientID: printed(l.ClientID), AssertionFile: printed(l.AssertionFile),
		Scope: printed(l.Scope), Audience: printed(l.Audience), TokenFile: printed(l.TokenFile), Header: printed(l.Header),
		Resource: printed(l.Resource), Parameters: map[string]printed{},
		TrustCACerts: printed(l.TrustCACerts), ClientCert: printed(l.ClientCert), ClientKey: printed(l.ClientKey), ClientKeyPassword: printed(l.ClientKeyPassword),
	}
	for name, value := range l.Parameters {
		spec.Parameters[name] = printed(HTTPHeader{Name: name, Value: value, shown: l.shownParameters[name]}.Shown())
	}
	if l.ClientSecret != "" {
		spec.ClientSecret = printed(cmp.Or(l.secretFrom, redacted))
	}
	return Document{Kind: kindLogin, Spec: spec}
}

// ShownURL is TokenURL for people and logs: without its query, which may have a secret.
func (l Login) ShownURL() string { return shownURL(l.TokenURL, nil) }

// String names the log-in by what it is for.
func (l Login) String() string { return "log-in for " + strings.Join(l.For, ", ") }

// GoString is String, so that %#v shows no secret either.
func (l Login) GoString() string { return fmt.Sprintf("%q", l.String()) }

// MarshalJSON encodes the keys of the document, without the secret.
func (l Login) MarshalJSON() ([]byte, error) { return json.Marshal(l.print().Spec) }

package kafka

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// The properties of a schema registry, by the names of Confluent's clients.
const (
	registryUser     = "basic.auth.user.info"
	registryToken    = "bearer.auth.token"
	registryEndpoint = "bearer.auth.issuer.endpoint.url"
	registryClient   = "bearer.auth.client.id"
	registrySecret   = "bearer.auth.client.secret"
	registryScope    = "bearer.auth.scope"
	registryCluster  = "bearer.auth.logical.cluster"
	registryProvider = "bearer.auth.custom.provider.class"
	registryPool     = "bearer.auth.identity.pool.id"

	// registryOptions begins the properties for the token server that Kafka has as options of sasl.jaas.config. Confluent's clients have none.
	registryOptions   = "bearer.auth."
	registryParameter = "parameter."
)

// registryNames are the properties beside ssl.*, and why one has no effect. Those that only name the source of credentials need no
// warning: the other properties show it.
var registryNames = map[string]string{
	registryUser: "", registryToken: "", registryEndpoint: "", registryClient: "", registrySecret: "", registryScope: "", registryCluster: "", registryPool: "",
	"basic.auth.credentials.source": "", "bearer.auth.credentials.source": "", registryProvider: "", "bearer.auth.resource": "", "bearer.auth.audience": "",
	"auto.register.schemas": "workers register no schemas",
	"use.latest.version":    "workers always write with the latest version of a subject",
	"url":                   "the registry's key url names it",
}

// registrySynonyms are the names of Confluent's Python client.
var registrySynonyms = map[string]string{"ssl.ca.location": "ssl.truststore.location"}

// A RegistryLogin says how requests to a schema registry are encrypted and authenticated. It holds secrets: never print it.
type RegistryLogin struct {
	// TLS is nil if the system's authorities do.
	TLS *tls.Config

	headers http.Header
	tokens  *tokenSource // nil: headers has all that is needed
}

// ForRegistry reads the properties of a schema registry, and the files that they name. The error is of type module.Errors.
func ForRegistry(r *module.Registry) (*RegistryLogin, error) {
	d := registryDraft(r.Properties)
	l, stores := d.registryLogin()
	var failed *storeError
	if len(d.problems) == 0 && stores != nil {
		l.TLS, failed = stores.load()
	}
	if len(d.problems) == 0 && failed == nil && l.tokens != nil {
		failed = l.tokens.open()
	}
	if failed != nil {
		d.problem(failed.property, fmt.Sprintf("property %s: %v", failed.property.Key, failed.cause), "")
	}
	if len(d.problems) > 0 {
		module.SortProblems(d.problems)
		return nil, module.Errors(d.problems)
	}
	return l, nil
}

// checkRegistries reads the properties of all schema registries without opening a file.
func (a *assembly) checkRegistries(m *module.Module) {
	for _, r := range m.Registries {
		d := registryDraft(r.Properties)
		if !slices.ContainsFunc(r.Properties, module.Property.Unread) { // else it would call missing what is only not known
			d.registryLogin()
		}
		a.problems, a.warnings = append(a.problems, d.problems...), append(a.warnings, d.warnings...)
	}
}

// registryDraft takes in properties by their short names: in a Java program they may begin with schema.registry.
func registryDraft(props []module.Property) *draft {
	d := newDraft(nil)
	for _, p := range props {
		name := strings.TrimPrefix(p.Key, "schema.registry.")
		if same, has := registrySynonyms[name]; has {
			name = same
		}
		ignored, known := registryNames[name]
		if r, has := tlsProperties[strings.TrimPrefix(name, registryOptions)]; has {
			ignored, known = r.ignored, true
		}
		if _, is := ruleSwitch(name); is || strings.HasPrefix(name, registryOptions+registryParameter) {
			known = true
		}
		switch {
		case !known:
			hint := ""
			if near := module.Nearest(name, slices.Concat(slices.Sorted(maps.Keys(registryNames)), slices.Sorted(maps.Keys(tlsProperties)))); near != "" {
				hint = fmt.Sprintf("did you mean %q?", near)
			}
			d.warnHint(p, fmt.Sprintf("property %s has no effect: it is not supported for a schema registry", p.Key), hint)
		case ignored != "":
			d.warn(p, fmt.Sprintf("property %s has no effect: %s", p.Key, ignored))
		default:
			d.values[name] = p
		}
	}
	return d
}

func (d *draft) registryLogin() (l *RegistryLogin, s *stores) {
	l = &RegistryLogin{headers: http.Header{}}
	d.checkRuleSwitches()
	ways := slices.DeleteFunc([]string{registryUser, registryToken, registryEndpoint}, func(key string) bool { return d.value(key) == "" })
	google := len(ways) == 0 && className(d.value(registryProvider)) == googleProvider
	if d.value(registryProvider) != "" && !google {
		d.warn(d.values[registryProvider], fmt.Sprintf("property %s has no effect: %s", registryProvider, javaClass))
	}
	switch {
	case google:
		l.tokens = newTokenSource()
		l.tokens.plain = true
	case len(ways) > 1:
		d.problem(d.values[ways[1]], fmt.Sprintf("properties %s and %s are both given", ways[0], ways[1]), "keep one of them")
	case len(ways) == 0:
		d.inherited()
	case ways[0] == registryUser:
		if !strings.Contains(d.value(registryUser), ":") {
			d.problem(d.values[registryUser], "property "+registryUser+" has no password", "write USER:PASSWORD")
		}
		l.headers.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(d.value(registryUser))))
	case ways[0] == registryToken:
		l.headers.Set("Authorization", "Bearer "+d.value(registryToken))
	default:
		l.tokens = d.registryTokens()
	}
	for key, header := range map[string]string{registryCluster: "Target-Sr-Cluster", registryPool: "Confluent-Identity-Pool-Id"} {
		if value := d.value(key); value != "" {
			l.headers.Set(header, value)
		}
	}
	for key := range d.values {
		if strings.HasPrefix(key, "ssl.") {
			return l, d.stores()
		}
	}
	return l, nil
}

// inherited refuses a source of credentials that would leave requests without any.
func (d *draft) inherited() {
	for key, instead := range map[string]string{"basic.auth.credentials.source": registryUser, "bearer.auth.credentials.source": registryEndpoint} {
		if source := d.value(key); source != "" && !strings.EqualFold(source, "URL") {
			d.problem(d.values[key], fmt.Sprintf("property %s is %s, but the registry has no credentials of its own", key, source), "give "+instead)
		}
	}
}

func (d *draft) registryTokens() *tokenSource {
	at := d.values[registryEndpoint]
	endpoint, err := url.Parse(d.value(registryEndpoint))
	options := map[string]module.Property{}
	for key, p := range d.values {
		if name, has := strings.CutPrefix(key, registryOptions); has {
			options[name] = p
		}
	}
	s := newTokenSource()
	s.URL, s.ID, s.Secret, s.Scope = endpoint, d.value(registryClient), d.value(registrySecret), d.value(registryScope)
	s.Parameters, s.tls = tokenParameters(options, registryParameter), d.endpointStores(options)
	switch {
	case err != nil:
		d.problem(at, "property "+registryEndpoint+": is not a URL", "")
	case endpoint.Scheme == "file" && endpoint.Path != "":
	case endpoint.Scheme != "https" && endpoint.Scheme != "http" || endpoint.Host == "":
		d.problem(at, "property "+registryEndpoint+": is not a URL of https, http or file", "write https://host/path")
	case !s.hasClient():
		d.problem(at, "property "+registryEndpoint+" needs "+registryClient+" and "+registrySecret, "")
	}
	return s
}

// Authorize adds the credentials to the headers of a request.
func (l *RegistryLogin) Authorize(ctx context.Context, h http.Header) error {
	maps.Copy(h, l.headers)
	if l.tokens == nil {
		return nil
	}
	auth, err := l.tokens.auth(ctx)
	if err == nil {
		h.Set("Authorization", "Bearer "+auth.Token)
	}
	return err
}

// Anonymous reports whether the properties give no credentials.
func (l *RegistryLogin) Anonymous() bool {
	return l.tokens == nil && l.headers.Get("Authorization") == ""
}

// Rejected notes that the registry did not accept the credentials, so that the next request gets a new token.
func (l *RegistryLogin) Rejected() {
	if l.tokens != nil {
		l.tokens.refused.Store(true)
	}
}

// KeepPause takes over the pause that the same token server has asked of the login which this one replaces.
func (l *RegistryLogin) KeepPause(old *RegistryLogin) {
	if l.tokens != nil && old.tokens != nil && l.tokens.from() == old.tokens.from() {
		l.tokens.paused.Store(old.tokens.paused.Load())
	}
}

package login

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/statefun-kafka/statefun-kafka/internal/keystore"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// ConfigOf returns the configuration of a module's log-in.
func ConfigOf(l *module.Login) Config {
	form := url.Values{"resource": strings.Fields(l.Resource)}
	if l.Audience != "" {
		form.Set("audience", l.Audience)
	}
	for name, value := range l.Parameters {
		form.Set(name, value)
	}
	return Config{
		Name: strings.Join(l.For, ", "), TokenURL: l.TokenURL, ClientID: l.ClientID, ClientSecret: l.ClientSecret, Scope: l.Scope, Parameters: form.Encode(),
		TokenFile: l.TokenFile, AssertionFile: l.AssertionFile, Header: l.Header,
		TLS: keystore.ClientFiles{TrustCACerts: l.TrustCACerts, ClientCert: l.ClientCert, ClientKey: l.ClientKey, ClientKeyPassword: l.ClientKeyPassword},
	}
}

// A Set has the log-ins of a worker's module. It is safe for concurrent use.
type Set struct {
	options Options

	mu     sync.Mutex
	logins map[Config]*Login
	slots  map[place]*Slot
}

// A place is an endpoint or an HTTP egress at its URLs. If a reload moves an endpoint, the calls to the old URL keep the old slot, and so never
// get a token that is meant for the new one.
type place struct{ name, url, canary string }

func placeOfEndpoint(e *module.Endpoint) place {
	p := place{name: e.Functions.String(), url: e.URLPathTemplate}
	if e.Canary != nil {
		p.canary = e.Canary.URLPathTemplate
	}
	return p
}

func placeOfEgress(e *module.HTTPEgress) place {
	if e.Endpoint != nil {
		return placeOfEndpoint(e.Endpoint)
	}
	return place{name: e.ID.String(), url: e.URL}
}

// NewSet returns a set without log-ins, which Close ends.
func NewSet(o Options) *Set {
	if o.Metrics == nil {
		o.Metrics = NewMetrics(nil)
	}
	return &Set{options: o, slots: map[place]*Slot{}}
}

// OfEndpoint returns the slot of an endpoint and its canary, which Apply fills.
func (s *Set) OfEndpoint(e *module.Endpoint) *Slot { return s.slot(placeOfEndpoint(e)) }

// OfEgress returns the slot of an HTTP egress, which Apply fills.
func (s *Set) OfEgress(e *module.HTTPEgress) *Slot { return s.slot(placeOfEgress(e)) }

func (s *Set) slot(p place) *Slot {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.slots[p] == nil {
		s.slots[p] = &Slot{}
	}
	return s.slots[p]
}

// Apply starts the log-ins that a module adds or changes, and ends those that it no longer has. The others keep their tokens.
func (s *Set) Apply(m *module.Module) {
	s.mu.Lock()
	defer s.mu.Unlock()
	logins, slots := map[Config]*Login{}, map[place]*Slot{}
	fill := func(p place, spec *module.Login) {
		slots[p] = cmp.Or(slots[p], s.slots[p], &Slot{})
		if spec == nil {
			slots[p].now.Store(nil)
			return
		}
		c := ConfigOf(spec)
		if logins[c] == nil {
			logins[c] = s.logins[c]
		}
		if logins[c] == nil {
			logins[c] = New(c, s.options)
		}
		slots[p].now.Store(logins[c])
	}
	for i := range m.Endpoints {
		fill(placeOfEndpoint(&m.Endpoints[i]), m.EndpointLogin(m.Endpoints[i].Functions))
	}
	for i := range m.HTTPEgresses {
		fill(placeOfEgress(&m.HTTPEgresses[i]), m.EgressLogin(m.HTTPEgresses[i].ID))
	}
	for c, l := range s.logins {
		if logins[c] == nil {
			l.end() // Apply does not wait, because the worker's loop calls it, and the file of a token may be on a disk that hangs.
			s.options.Metrics.failing.DeleteLabelValues(c.Name)
		}
	}
	for _, l := range logins {
		l.Start()
	}
	s.logins, s.slots = logins, slots
}

// Failure joins Login.Failure of all log-ins that have no token, in the order of their names and on one line.
func (s *Set) Failure() (all error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range slices.SortedFunc(maps.Keys(s.logins), func(a, b Config) int { return strings.Compare(a.Name, b.Name) }) {
		switch why := s.logins[c].Failure(); {
		case all == nil:
			all = why
		case why != nil:
			all = fmt.Errorf("%w; %w", all, why)
		}
	}
	return all
}

// Revoked returns the sorted names of the log-ins whose tokens are revoked again and again.
func (s *Set) Revoked() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, l := range s.logins {
		if l.oftenRevoked() {
			names = append(names, c.Name)
		}
	}
	slices.Sort(names)
	return names
}

// Close ends all log-ins.
func (s *Set) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.logins {
		l.Close()
	}
}

package kafka

import (
	"cmp"
	"fmt"
	"strings"
)

// securityProperties choose whether there is a login (sasl.go) and encryption (tls.go).
var securityProperties = map[string]rule{
	"security.protocol":  {side: security},
	"security.providers": ignored(security, javaClass),
}

// protocols says what each security.protocol uses.
var protocols = map[string]struct{ tls, sasl bool }{
	"PLAINTEXT":      {},
	"SSL":            {tls: true},
	"SASL_PLAINTEXT": {sasl: true},
	"SASL_SSL":       {tls: true, sasl: true},
}

// A secured is how clients log in and whom they trust; nil stands for what is not used.
type secured struct {
	way *way
	tls *stores
}

// connect reads the security properties together, with the files they name.
func (d *draft) connect() {
	s := d.security()
	if len(d.problems) > 0 {
		return
	}
	d.way = s.way
	if s.way != nil && s.way.open != nil {
		if err := s.way.open(); err != nil {
			d.problem(err.property, fmt.Sprintf("property %s: %v", err.property.Key, err.cause), "")
			return
		}
	}
	if s.tls == nil {
		return
	}
	config, err := s.tls.load()
	if err != nil {
		d.problem(err.property, fmt.Sprintf("property %s: %v", err.property.Key, err.cause), "")
		return
	}
	d.tls = config
}

// security checks the security properties without opening a file.
func (d *draft) security() (s secured) {
	name := cmp.Or(strings.ToUpper(d.value("security.protocol")), "PLAINTEXT")
	uses, ok := protocols[name]
	if !ok {
		d.problem(d.values["security.protocol"],
			fmt.Sprintf("property security.protocol: %q is unknown: use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", d.value("security.protocol")), "")
		return s
	}
	d.unused(name, uses.tls, uses.sasl)
	if uses.sasl {
		s.way = d.logIn()
	}
	if uses.tls {
		s.tls = d.stores()
	}
	return s
}

// unused warns of keys that the protocol makes useless: a forgotten security.protocol looks like this.
func (d *draft) unused(protocol string, usesTLS, usesSASL bool) {
	for key, p := range d.values {
		r := rules[key]
		if r.side != security || r.ignored != "" {
			continue
		}
		if strings.HasPrefix(key, "ssl.") && !usesTLS || strings.HasPrefix(key, "sasl.") && !usesSASL {
			d.warn(p, fmt.Sprintf("property %s has no effect: security.protocol is %s", key, protocol))
		}
	}
}

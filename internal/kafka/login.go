package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// renewAfter is how long a login is refused before its secret is looked for again, and the pause between two looks.
const renewAfter = time.Second

// A way is how clients log in, as the properties say, with what it keeps from one login to the next. It holds secrets: never print it.
type way struct {
	sasl.Mechanism
	properties map[string]string  // of the login, to see whether they have changed
	open       func() *storeError // reads the files that it needs; nil: none
	forget     func()             // the next login asks the source of the secret again; nil: nothing is kept
	source     func() string      // where the secret comes from, and never the secret
	advice     string             // for a login that the brokers refuse
	missing    string             // advice if the source has nothing
}

// A Login is how the clients of one cluster log in. They ask for it with each new connection, so those that are open can go on with another
// password. Any goroutine may use it.
type Login struct {
	// Refused is called while the brokers refuse the login, by whoever logs in again. It may call Renew. Set it before a client is opened.
	Refused func()

	properties func(*module.Module) []module.Property
	now        atomic.Pointer[way]

	mu    sync.Mutex
	tried time.Time // when the first login began that nobody has taken, or another secret was looked for last; zero: the last one was taken
}

// LoginOf returns how the clients of a module's own cluster log in, nil if they do not.
func LoginOf(m *module.Module) *Login {
	return newLogin(m, func(m *module.Module) []module.Property { return assemble(m).reads }) // which has the security properties of all
}

// LoginOfIngress does the same for an ingress of another cluster.
func LoginOfIngress(m *module.Module, in *module.Ingress) *Login {
	return newLogin(m, func(m *module.Module) []module.Property {
		for i := range m.Ingresses {
			if m.Ingresses[i].ID == in.ID {
				return m.Ingresses[i].Properties
			}
		}
		return nil
	})
}

// LoginOfEgress does the same for an egress of another cluster.
func LoginOfEgress(m *module.Module, e *module.Egress) *Login {
	return newLogin(m, func(m *module.Module) []module.Property {
		for i := range m.Egresses {
			if m.Egresses[i].ID == e.ID {
				return m.Egresses[i].Properties
			}
		}
		return nil
	})
}

func newLogin(m *module.Module, properties func(*module.Module) []module.Property) *Login {
	d := newDraft(nil)
	for _, p := range properties(m) {
		if r, _ := ruleOf(p.Key); r.side == security {
			d.values[p.Key] = p
			if r.use != nil && r.use(d, p) != nil {
				return nil
			}
		}
	}
	w := d.security().way
	if w == nil || len(d.problems) > 0 || w.open != nil && w.open() != nil {
		return nil
	}
	l := loginBy(w)
	l.properties = properties
	return l
}

func loginBy(w *way) *Login {
	l := &Login{}
	l.now.Store(w)
	return l
}

// LogIn returns settings whose clients ask a Login, which may be nil.
func (s Settings) LogIn(l *Login) Settings {
	if l != nil {
		s.login = l
	}
	return s
}

// Renew takes over the login of a module that was read again. It reports whether it is another one than before.
func (l *Login) Renew(m *module.Module) (changed bool) {
	if l == nil || l.properties == nil {
		return false
	}
	other := newLogin(m, l.properties)
	if other == nil {
		return false
	}
	before, now := l.now.Load(), other.now.Load()
	if before.Name() != now.Name() || maps.Equal(before.properties, now.properties) {
		return false
	}
	l.now.Store(now)
	return true
}

// A sourceError is why there is nothing to log in with.
type sourceError struct{ error }

func (e *sourceError) Unwrap() error { return e.error }

// Refusal says what is wrong with the login and what to do, if the error of a client is about that; else both are empty.
func (s Settings) Refusal(err error) (what, advice string) {
	if s.login == nil || err == nil {
		return "", ""
	}
	w := s.login.now.Load()
	var source *sourceError
	switch {
	case errors.As(err, &source):
		return fmt.Sprintf("there is nothing to log in with by %s: %v", w.Name(), source), w.missing
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return fmt.Sprintf("the brokers reject authentication by %s with %s: %v", w.Name(), w.source(), err), w.advice
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return fmt.Sprintf("the brokers do not accept the mechanism %s: %v", w.Name(), err), "correct sasl.mechanism, or the port of the brokers"
	}
	return "", ""
}

// begins notes that a client logs in. Brokers that refuse it tell the client only, which tries again without a word: so a login that comes
// after one that nobody has taken shows it.
func (l *Login) begins() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.tried.IsZero() {
		l.tried = now
	}
	if now.Sub(l.tried) < renewAfter {
		return
	}
	if forget := l.now.Load().forget; forget != nil {
		forget()
	}
	if l.Refused != nil {
		l.Refused()
	}
	l.tried = time.Now()
}

func (l *Login) taken() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tried = time.Time{}
}

// watched is the mechanism of a Login, which is told what becomes of it.
type watched struct{ login *Login }

// Name is sasl.Mechanism's.
func (w watched) Name() string { return w.login.now.Load().Name() }

// Authenticate is sasl.Mechanism's.
func (w watched) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	w.login.begins()
	s, first, err := w.login.now.Load().Authenticate(ctx, host)
	if err != nil {
		return nil, nil, &sourceError{err}
	}
	return session{s, w.login}, first, nil
}

type session struct {
	sasl.Session
	login *Login
}

// Challenge is sasl.Session's. The client calls it with what the brokers answer if they do not refuse.
func (s session) Challenge(answer []byte) (done bool, next []byte, err error) {
	done, next, err = s.Session.Challenge(answer)
	if done && err == nil {
		s.login.taken()
	}
	return done, next, err
}

// loginProperties are those that a login is made of.
func (d *draft) loginProperties() map[string]string {
	all := map[string]string{}
	for key, p := range d.values {
		if strings.HasPrefix(key, "sasl.") {
			all[key] = p.Value
		}
	}
	return all
}

// Package access tells who sends a request to the admin address, and what he may do. HTTP ingresses know their clients in the same way.
//
//	access.go    callers, their roles, and how a request shows who sends it
//	tokens.go    the file with the tokens
//	own.go       the token that a worker makes if it has no such file
//	tls.go       certificates of the server, of its clients, and of workers that ask each other
//	files.go     files that are read again when they change
package access

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// Role says what a caller may do. Each role may also do what those before it may.
type Role int

// The roles.
const (
	View         Role = iota + 1 // sees everything but the values of messages and states
	ReadPayloads                 // sees these as well
	Operate                      // changes things
	Admin                        // also speaks for others, as workers do that forward their requests
)

var roles = []string{View: "view", ReadPayloads: "read-payloads", Operate: "operate", Admin: "admin"}

// longestRole bounds what an error shows of a wrong role: a longer word may be a token in the wrong column.
const longestRole = 15

// String is the role as files and certificates have it.
func (r Role) String() string { return roles[r] }

// ParseRole is the reverse of String.
func ParseRole(s string) (Role, error) {
	if i := slices.Index(roles, s); i > 0 {
		return Role(i), nil
	}
	if len(s) > longestRole {
		s = "…"
	}
	return 0, fmt.Errorf("role %q: want %s", s, strings.Join(roles[1:], ", "))
}

// MarshalText writes the role into JSON as String does.
func (r Role) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText is the reverse of MarshalText.
func (r *Role) UnmarshalText(text []byte) (err error) {
	*r, err = ParseRole(string(text))
	return err
}

// Caller is who sends a request, also as the admin API tells him.
type Caller struct {
	Name string `json:"name"`
	Role Role   `json:"role" enum:"view,read-payloads,operate,admin"`
}

// Config names the files with what callers identify themselves with. All of them are read again when they change.
type Config struct {
	Tokens   string // file with a token a line
	TLSCert  string // certificate of this worker, with its chain
	TLSKey   string // its private key
	ClientCA string // authorities of client certificates

	// UserToken is demanded if Tokens and ClientCA are empty. If it is nil too, as in development,
	// programs on this machine need no credentials.
	UserToken *UserToken

	// Web is for the clients of an HTTP ingress. Their role may be any word, and they may send a token by Basic authentication.
	Web bool

	// Of is what the files are for, as errors and the log have it; empty: the admin address.
	Of string
	// Remedy says what others need if only this machine may ask; empty: the flags of the admin address.
	Remedy string
}

// Guard identifies callers. Any goroutine may use it.
type Guard struct {
	tokens   *File[tokens]
	identity *File[identity]
	clients  *File[authorities]
	user     *UserToken // nil unless it is demanded
	remedy   string     // see Config
	web      bool
}

// New reads the files.
func New(c Config, logger *slog.Logger) (*Guard, error) {
	switch {
	case (c.TLSCert == "") != (c.TLSKey == ""):
		return nil, wording.Errorf("TLS needs both %s and %s", wording.AdminTLSCert, wording.AdminTLSKey)
	case c.ClientCA != "" && c.TLSCert == "":
		return nil, wording.Errorf("%s needs TLS: set %s and %s too", wording.AdminClientCA, wording.AdminTLSCert, wording.AdminTLSKey)
	}
	c.Of = cmp.Or(c.Of, adminAddress)
	g := &Guard{web: c.Web, remedy: cmp.Or(c.Remedy, fmt.Sprintf("others need tokens or certificates: set %s or %s", wording.AdminTokens, wording.AdminClientCA))}
	var faults [3]error
	g.tokens, faults[0] = open(logger, c.Of, g.parseTokens, c.Tokens)
	g.identity, faults[1] = open(logger, c.Of, parseIdentity, c.TLSCert, c.TLSKey)
	g.clients, faults[2] = open(logger, c.Of, parseAuthorities, c.ClientCA)
	if c.Tokens == "" && c.ClientCA == "" && c.UserToken != nil {
		g.user = c.UserToken
		if _, err := g.user.readOrMake(); err != nil { // The worker goes on, because its records need no token.
			logger.Error("nobody can use "+c.Of+", because the worker cannot make a token", "error", err, "remedy", g.remedy)
		} else {
			logger.Info(c.Of+" demands the token of the worker's user", "file", g.user.file, "remedy", g.remedy)
		}
	}
	return g, errors.Join(faults[:]...)
}

// OnlyLocal reports whether no other machine can be let in, because the settings name no credentials.
func (g *Guard) OnlyLocal() bool { return g.tokens == nil && g.clients == nil }

// Errors that Caller wraps.
var (
	// ErrUnknown means that the caller has to say who he is.
	ErrUnknown = errors.New("unknown caller")
	// ErrForbidden means that no credentials would help.
	ErrForbidden = errors.New("forbidden")
)

// ClientCertificate is in the text of each ErrUnknown that a valid certificate would mend. Clients, also those of 0.9.0, tell such errors by these words.
const ClientCertificate = "client certificate"

// Caller identifies who has sent a request.
func (g *Guard) Caller(r *http.Request) (Caller, error) {
	if g.user != nil {
		return g.byUserToken(r)
	}
	if g.OnlyLocal() {
		return local(r, g.remedy)
	}
	if r.Header.Get("Authorization") != "" && g.tokens != nil {
		return g.byToken(r)
	}
	if g.clients != nil && r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		return g.clients.Get().certified(r.TLS.PeerCertificates)
	}
	if g.tokens == nil {
		return Caller{}, fmt.Errorf("%w: send a %s", ErrUnknown, ClientCertificate)
	}
	return Caller{}, fmt.Errorf("%w: send a token in the header Authorization: Bearer TOKEN", ErrUnknown)
}

// proxied are the headers by which a proxy says that it forwards a request of somebody else.
var proxied = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip"}

// localCaller is whoever is let in without a line in a token file. The keys of web requests are stored
// under this name.
var localCaller = Caller{Name: "local", Role: Admin}

// checkPeer refuses connections from other machines.
func checkPeer(r *http.Request, remedy string) error {
	if peer, err := netip.ParseAddrPort(r.RemoteAddr); err != nil || !peer.Addr().Unmap().IsLoopback() {
		return fmt.Errorf("%w: only programs on the worker's machine may use this; %s", ErrForbidden, remedy)
	}
	return nil
}

// byUserToken accepts the token only on this machine: a worker that forwards a request to another
// machine has shown it to the network.
func (g *Guard) byUserToken(r *http.Request) (Caller, error) {
	if err := checkPeer(r, g.remedy); err != nil {
		return Caller{}, err
	}
	token, _ := g.tokenOf(r) // The error of check says more.
	if err := g.user.check(token, g.remedy); err != nil {
		return Caller{}, err
	}
	return localCaller, nil
}

// local accepts what seems to be a program on this machine, so it must guard no data by default: a
// proxy need not send any of these headers. The Host header tells a page of another site whose name
// was made to lead to this machine (DNS rebinding): the browser sends that name.
func local(r *http.Request, remedy string) (Caller, error) {
	if err := checkPeer(r, remedy); err != nil {
		return Caller{}, err
	}
	for _, name := range proxied {
		if r.Header.Get(name) != "" {
			return Caller{}, fmt.Errorf("%w: a proxy has sent this request for somebody else (header %s); %s", ErrForbidden, name, remedy)
		}
	}
	if !IsLoopback(r.Host) {
		return Caller{}, fmt.Errorf("%w: the Host header is %q, want localhost or 127.0.0.1; %s", ErrForbidden, r.Host, remedy)
	}
	return localCaller, nil
}

// IsLocal reports whether a program on this machine has sent a request for itself.
func IsLocal(r *http.Request) bool {
	_, err := local(r, "")
	return err == nil
}

// IsLoopback tells the names of this machine, with or without a port.
func IsLoopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	ip, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return strings.EqualFold(host, "localhost") || err == nil && ip.Unmap().IsLoopback()
}

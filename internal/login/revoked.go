package login

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/lograte"
)

const (
	// Operators are told when revokedOften tokens were revoked within revokedWithin. A single one is no sign of trouble.
	revokedOften  = 3
	revokedWithin = 10 * time.Minute

	// RevokedCause explains a log-in whose tokens are revoked again and again.
	RevokedCause = "the token server probably ends a client's token when it gives out the next one, so workers or programs with one clientId revoke each other's tokens"
	// RevokedAdvice says what to do about it.
	RevokedAdvice = "Give each worker its own clientId, or let one program fetch the token and give it to all workers in tokenFile; " +
		"until then calls and requests are slow, and each worker fetches up to one token a second"
)

// revocations are the tokens that have ended early. The proof is a request that a server refuses with the present token and accepts with the next
// one. A server that refuses all tokens, or all requests for one path, never gives that proof.
type revocations struct {
	suspect *Token                  // the last token that was refused while it was the present one, until it is counted
	times   [revokedOften]time.Time // of the last revocations, the latest first
	warned  lograte.Limiter
}

func (r *revocations) often() bool { return time.Since(r.times[revokedOften-1]) < revokedWithin }

// noteRevoked takes in a request that was refused with one token and accepted with another.
func (l *Login) noteRevoked(refused, accepted *Token) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r, now := &l.revoked, time.Now()
	if r.suspect != refused || accepted.secret == refused.secret || l.config.TokenFile != "" || refused.InDoubt() || now.After(refused.expires) {
		return
	}
	copy(r.times[1:], r.times[:])
	r.suspect, r.times[0] = nil, now
	if r.often() && r.warned.Allow(now, revokedWithin) {
		l.options.Log.Warn("the tokens of a log-in are revoked again and again", "login", l.config.Name, "cause", RevokedCause, "advice", RevokedAdvice)
	}
}

// renewalHelps reports whether a new token has lately ended a refusal. Growing pauses between fetches would then only make calls wait.
func (l *Login) renewalHelps() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.revoked.times[0]) < 2*longestPause
}

func (l *Login) oftenRevoked() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.revoked.often()
}

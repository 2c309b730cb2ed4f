package login

import (
	"bytes"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/redact"
)

const (
	// hidden stands in a text for a token.
	hidden = "[hidden]"
	// shortestInError is the length from which on a token is looked for in the text of an error.
	shortestInError = 8
	// shortestInAnswer is the length from which on a token is looked for in data. A shorter one could be there by chance.
	shortestInAnswer = 16
)

// A Token is one token of a Login, ready to be sent. It never changes. A nil Token stands for a call without a log-in: Line, Hide, In and InDoubt take it.
type Token struct {
	// Header and Value make the header of a request.
	Header, Value string

	secret    string
	line      []byte
	expires   time.Time
	recent    []Recent  // this token, and then the one before it
	doubtFrom time.Time // see InDoubt; zero: the token says when it ends
}

// A Recent is a token that a server may repeat.
type Recent struct {
	Value  string
	Secret redact.Secret
}

func newRecent(value string) Recent {
	return Recent{value, redact.New(value, shortestInError, redact.Beginning)}
}

var errUnfit = errors.New("the token has a space, a line break or a character that is not ASCII: a file must have one token and nothing else, in UTF-8")

// newToken makes the token that follows before, which may be nil.
func newToken(header, secret string, expires time.Time, before *Token) (*Token, error) {
	if strings.ContainsFunc(secret, func(r rune) bool { return r <= ' ' || r > '~' }) { // a line break would begin another header
		return nil, errUnfit
	}
	t := &Token{Header: header, Value: secret, secret: secret, expires: expires, recent: []Recent{newRecent(secret)}}
	if strings.HasSuffix(strings.ToLower(header), "authorization") {
		t.Value = "Bearer " + secret
	}
	t.line = []byte(header + ": " + t.Value + "\r\n")
	switch {
	case before == nil:
	case before.secret == secret:
		t.recent = before.recent
	default:
		t.recent = append(t.recent, before.recent[0])
	}
	return t, nil
}

// InDoubt reports whether the token does not say when it ends, and is old enough to have ended.
func (t *Token) InDoubt() bool {
	return t != nil && !t.doubtFrom.IsZero() && time.Now().After(t.doubtFrom)
}

// Refuses reports whether a status calls for a new token. Some gateways answer an ended token with 403, so that status counts if the token was in
// doubt when it was sent. A new token is not in doubt, so a second 403 is an ordinary answer.
func Refuses(status int, inDoubt bool) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden && inDoubt
}

// Line is the header as HTTP/1.1 writes it.
func (t *Token) Line() []byte {
	if t == nil {
		return nil
	}
	return t.line
}

// Recent returns this token and the one before it. The result is not to be changed.
func (t *Token) Recent() []Recent { return t.recent }

// Hide takes the token and the one before it out of the text of an error, also if the text has only the beginning or a long piece of one.
func (t *Token) Hide(text string) string {
	if t == nil {
		return text
	}
	var secrets []redact.Secret
	for _, r := range t.recent {
		secrets = append(secrets, r.Secret)
	}
	return redact.Hide(text, hidden, secrets...)
}

// In reports whether data has the whole token.
func (t *Token) In(data []byte) bool {
	if t == nil || len(t.secret) < shortestInAnswer {
		return false
	}
	end := len(t.line) - len("\r\n")
	return bytes.Contains(data, t.line[end-len(t.secret):end])
}

package access

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// tokens has the callers by the SHA-256 of their tokens, so that who reads the file has no token. A plain hash is enough: tokens are
// random, so they cannot be guessed as passwords can.
type tokens map[[sha256.Size]byte]Caller

// parseTokens reads a token a line: name, role and hash. Empty lines and those that begin with # are passed over.
func (g *Guard) parseTokens(content ...[]byte) (tokens, error) {
	all := tokens{}
	var faults []error
	number := 0
	for line := range strings.Lines(string(content[0])) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if err := all.add(strings.Fields(line), g.web); err != nil {
			faults = append(faults, fmt.Errorf("line %d: %w", number, err))
		}
	}
	return all, errors.Join(faults...)
}

func (t tokens) add(fields []string, anyRole bool) error {
	if len(fields) != 3 {
		return fmt.Errorf("it has %d words, want three: name, role, SHA-256 of the token", len(fields))
	}
	role, err := ParseRole(fields[1])
	if err != nil && !anyRole {
		return err
	}
	hash, err := hex.DecodeString(fields[2])
	if err != nil || len(hash) != sha256.Size {
		// Not shown: it may be the token itself.
		return fmt.Errorf("the third word is not a SHA-256, which has %d hexadecimal digits", 2*sha256.Size)
	}
	if other, used := t[[sha256.Size]byte(hash)]; used {
		return fmt.Errorf("%s has the token of %s: give each a token of its own", fields[0], other.Name)
	}
	t[[sha256.Size]byte(hash)] = Caller{Name: fields[0], Role: role}
	return nil
}

// tokenOf returns the token in the header Authorization.
func (g *Guard) tokenOf(r *http.Request) (string, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	user, password, basic := r.BasicAuth()
	if basic && g.takesBasic(r) {
		token = cmp.Or(password, user)
	} else if !strings.EqualFold(scheme, "Bearer") {
		return "", fmt.Errorf("%w: the header Authorization must be: Bearer TOKEN", ErrUnknown)
	}
	return strings.TrimSpace(token), nil
}

// byToken finds whose token the header Authorization has.
func (g *Guard) byToken(r *http.Request) (Caller, error) {
	token, err := g.tokenOf(r)
	if err != nil {
		return Caller{}, err
	}
	c, ok := g.tokens.Get()[sha256.Sum256([]byte(token))]
	if !ok {
		return Caller{}, fmt.Errorf("%w: the token is not in the worker's token file", ErrUnknown)
	}
	return c, nil
}

// takesBasic reports whether a request may have its token in Basic authentication. One of a browser may not: a browser remembers the password,
// and would add it to what a page of another site sends.
func (g *Guard) takesBasic(r *http.Request) bool {
	return g.web && r.Header.Get("Origin") == "" && r.Header.Get("Sec-Fetch-Site") == ""
}

// Challenges are the values of WWW-Authenticate for a caller who is unknown. Some senders give the password in their URL only when they are asked.
func (g *Guard) Challenges(r *http.Request) []string {
	if g.takesBasic(r) {
		return []string{"Bearer", `Basic realm="token"`}
	}
	return []string{"Bearer"}
}

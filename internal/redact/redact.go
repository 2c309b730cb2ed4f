// Package redact hides secrets in texts, also where a server has escaped them or cut them off.
//
// Servers repeat what they were sent, and their texts go to logs, dead letters, recordings and functions. This package knows how a secret may
// look there. Its callers decide which values are secret, which texts are searched and how keenly, and which mark stands for a secret.
// Package test/harness/leaks has the table of texts that every caller must pass.
package redact

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
	"unsafe"
)

// A Secret is a value in all its spellings. It may be copied, and used by several goroutines.
type Secret struct {
	// Match says how much of the secret a text must have.
	Match Match

	spellings []string
	common    string // a part of all spellings, so that one search rules them all out
}

// New returns a value as a secret. Spellings of less than shortest bytes are not looked for, because a text may have them by chance.
func New(value string, shortest int, match Match) Secret {
	tooShort := func(spelling string) bool { return len(spelling) < max(shortest, 1) }
	return Secret{Match: match, spellings: slices.DeleteFunc(spellingsOf(value), tooShort), common: longestWord(value)}
}

// Hide puts a mark in the place of each secret in a text. Secrets that overlap get one mark.
func Hide(text, mark string, secrets ...Secret) string {
	return replace(text, mark, find(text, secrets))
}

// HideBytes is Hide for a body. It never writes to the body, and copies it only if it has a secret.
func HideBytes(body []byte, mark string, secrets ...Secret) []byte {
	text := unsafe.String(unsafe.SliceData(body), len(body))
	if found := find(text, secrets); len(found) > 0 {
		return []byte(replace(text, mark, found))
	}
	return body
}

// HideHead is Hide for the first so many bytes of a text, and drops the rest. It also hides a secret that begins just before the cut.
func HideHead(text string, most int, mark string, secrets ...Secret) string {
	found := find(text[:min(len(text), 2*most)], secrets)
	return replace(text[:characterStart(text, min(len(text), most))], mark, found)
}

// HideInAnyCase is Hide without regard to upper and lower case.
func HideInAnyCase(text, mark string, secret Secret) string {
	folded := Secret{Match: secret.Match, common: fold(secret.common)}
	for _, spelling := range secret.spellings {
		folded.spellings = append(folded.spellings, fold(spelling))
	}
	return replace(text, mark, find(fold(text), []Secret{folded}))
}

// fold returns a text in lower case. Unlike strings.ToLower, it leaves each character at its offset.
func fold(text string) string {
	folded := []byte(text)
	for i, r := range text {
		if lower := unicode.ToLower(unicode.ToUpper(r)); lower != r && utf8.RuneLen(lower) == utf8.RuneLen(r) {
			utf8.EncodeRune(folded[i:], lower)
		}
	}
	return string(folded)
}

// replace puts the mark in the place of the spans, which may overlap and may reach beyond the text.
func replace(text, mark string, found []span) string {
	if len(found) == 0 {
		return text
	}
	slices.SortFunc(found, func(a, b span) int { return a.from - b.from })
	var shown strings.Builder
	done := 0
	for _, s := range found {
		if s.from >= len(text) {
			break
		}
		if s.from >= done {
			shown.WriteString(text[done:s.from])
			shown.WriteString(mark)
		}
		done = max(done, min(s.to, len(text)))
	}
	shown.WriteString(text[done:])
	return shown.String()
}

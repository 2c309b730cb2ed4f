package once

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// An effect is what a text of SQL does to the transaction.
type effect int

const (
	stays    effect = iota
	recovers        // it begins with a rollback to a savepoint
	ends            // one of its statements begins, commits or rolls back a transaction
)

// A dialect decides what is quoted and what is a comment.
type dialect int

const (
	postgres dialect = iota
	sqlite
)

// effectOf reads the first words of each statement in a text.
func (d dialect) effectOf(text string) effect {
	found := stays
	for isFirst := true; text != ""; isFirst = false {
		var words [3]string
		words, text = d.statement(text)
		switch {
		case words[0] == "ROLLBACK" && slices.Contains(words[:], "TO"):
			if isFirst {
				found = recovers
			}
		case slices.Contains([]string{"BEGIN", "START", "COMMIT", "END", "ROLLBACK", "ABORT"}, words[0]),
			words[0] == "PREPARE" && words[1] == "TRANSACTION":
			return ends
		}
	}
	return found
}

// statement returns the first tokens of a text in upper case, and what follows its first statement.
func (d dialect) statement(text string) (words [3]string, rest string) {
	for n := 0; text != "" && text[0] != ';'; {
		if after, is := d.skipBlank(text); is {
			text = after
			continue
		}
		after := d.skipToken(text)
		if n < len(words) {
			words[n] = strings.ToUpper(text[:len(text)-len(after)])
		}
		text, n = after, n+1
	}
	return words, strings.TrimPrefix(text, ";")
}

// skipBlank skips a space or a comment.
func (d dialect) skipBlank(text string) (rest string, is bool) {
	switch {
	case text[0] <= ' ':
		return text[1:], true
	case strings.HasPrefix(text, "--"):
		return behind(text, "\n"), true
	case !strings.HasPrefix(text, "/*"):
		return strings.CutPrefix(text, "\ufeff") // the byte order mark of a file
	}
	text = text[2:]
	for depth := 1; depth > 0 && text != ""; text = text[1:] {
		if strings.HasPrefix(text, "*/") {
			text, depth = text[1:], depth-1
		} else if d == postgres && strings.HasPrefix(text, "/*") {
			text, depth = text[1:], depth+1
		}
	}
	return text, true
}

// skipToken skips a word, a sign or a quoted text. A text with a doubled quote counts as two.
func (d dialect) skipToken(text string) string {
	switch c := text[0]; {
	case c == '\'' || c == '"' || d == sqlite && c == '`':
		return behind(text[1:], text[:1])
	case d == sqlite && c == '[':
		return behind(text, "]")
	case d == postgres && (c == 'E' || c == 'e') && strings.HasPrefix(text[1:], "'"):
		return skipEscaped(text[2:])
	case d == postgres && c == '$':
		if body, is := strings.CutPrefix(strings.TrimLeftFunc(text[1:], isOfWord), "$"); is {
			return behind(body, text[:len(text)-len(body)])
		}
	case isOfWord(rune(c)):
		return strings.TrimLeftFunc(text, func(r rune) bool { return isOfWord(r) || r == '$' })
	}
	return text[1:]
}

// skipEscaped skips the rest of a string in which a backslash escapes.
func skipEscaped(text string) string {
	for i := 0; i < len(text); i++ {
		if text[i] == '\\' || strings.HasPrefix(text[i:], "''") {
			i++
		} else if text[i] == '\'' {
			return text[i+1:]
		}
	}
	return ""
}

func behind(text, end string) string {
	_, rest, _ := strings.Cut(text, end)
	return rest
}

func isOfWord(r rune) bool {
	return r >= utf8.RuneSelf || r == '_' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
}

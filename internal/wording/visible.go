package wording

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Ids, values and errors are written by users and by other systems. Nothing of them may move the cursor of a terminal, turn the direction
// of the text around it, or stand for another text than one sees. Whatever shows them goes through here.

// Visible returns a text with codes like \u202e in place of what acts on the text around it: control characters, except ends of lines and
// tabs, and marks of direction. The codes are those of JSON, so JSON stays the same to who reads it.
func Visible(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, acts) {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1: // a terminal may take it for a control character
			b.WriteRune(r)
		case acts(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
		text = text[size:]
	}
	return b.String()
}

func acts(r rune) bool {
	switch {
	case r == '\n' || r == '\t':
		return false
	case r < utf8.RuneSelf:
		return r < ' ' || r == 0x7f
	}
	return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) || r == '\u2028' || r == '\u2029'
}

// VisibleWriter applies Visible to each text that is written, which must be a whole one, as a line of a log is.
func VisibleWriter(w io.Writer) io.Writer { return visibleWriter{w} }

type visibleWriter struct{ to io.Writer }

func (w visibleWriter) Write(text []byte) (int, error) {
	if _, err := io.WriteString(w.to, Visible(string(text))); err != nil {
		return 0, err
	}
	return len(text), nil
}

// Printable reports whether a text has nothing but characters that can be seen, and blanks.
func Printable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}

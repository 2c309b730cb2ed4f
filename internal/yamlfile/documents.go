// Package yamlfile turns the bytes of a module file into YAML syntax trees. Package module gives the trees their meaning.
//
// Normalize undoes what editors and web pages do to a text, Split cuts the text into documents, and Document.Parse parses one document.
// All three keep the numbers of the lines. A document that would take the parser too much time or memory is refused before it is parsed.
package yamlfile

import (
	"bytes"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Normalize returns the text of a file in UTF-8, with the ends of lines of Unix. Editors and shells on Windows save it with a byte order mark, and
// as UTF-16.
func Normalize(text []byte) []byte {
	decoded, _, err := transform.Bytes(unicode.BOMOverride(encoding.Nop.NewDecoder()), text)
	if err != nil {
		decoded = text // the parser names what is wrong
	}
	decoded = bytes.ReplaceAll(decoded, []byte("\r\n"), []byte("\n"))
	return unpasted(bytes.ReplaceAll(decoded, []byte("\r"), []byte("\n"))) // old Macs; YAML says the same
}

// A Document is one YAML document of a file and the number of lines before it.
type Document struct {
	Text        []byte
	LinesBefore int
}

// Split cuts a stream at its --- and ... lines. YAML forbids these at the start of a line in any
// other place, so no content is cut. Each document is parsed by itself because one with a syntax error
// must not hide the problems of the others, and because the parser drops what follows two markers in a row.
func Split(text []byte) []Document {
	var documents []Document
	current := Document{}
	marked := false // a --- line stands before the current document
	end := func(next int) {
		if marked || !isBlank(current.Text) {
			documents = append(documents, current)
		}
		current = Document{LinesBefore: next}
	}
	line := 0
	for rest := text; len(rest) > 0; line++ {
		var one []byte
		if i := bytes.IndexByte(rest, '\n'); i >= 0 {
			one, rest = rest[:i+1], rest[i+1:]
		} else {
			one, rest = rest, nil
		}
		switch {
		case isMarker(one, "---"):
			end(line)
			marked = true
			// Spaces instead of the marker keep the columns of what stands behind it.
			current.Text = append([]byte("   "), one[3:]...)
		case isMarker(one, "..."):
			end(line + 1)
			marked = false
		case bytes.HasPrefix(one, []byte("%")) && !marked && isBlank(current.Text):
			current.Text = append(current.Text, '\n') // a directive; it has no meaning here
		default:
			current.Text = append(current.Text, one...)
		}
	}
	end(line)
	return documents
}

func isMarker(line []byte, marker string) bool {
	rest, ok := bytes.CutPrefix(line, []byte(marker))
	return ok && (len(rest) == 0 || bytes.ContainsRune([]byte(" \t\n\r"), rune(rest[0])))
}

// isBlank reports whether the text holds nothing but comments and spaces.
func isBlank(text []byte) bool {
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		if len(line) > 0 && line[0] != '#' {
			return false
		}
	}
	return true
}

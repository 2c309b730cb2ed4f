package module

import (
	"bytes"
	"regexp"
	"strconv"

	"github.com/statefun-kafka/statefun-kafka/internal/yamlfile"
)

// originComment is how a generated document says which line of a program it comes from.
var originComment = regexp.MustCompile(`(?m)^# Declared at (.+):(\d{1,9})\r?$`)

// An origin is the place in a program that is to blame for the problems of a generated document, because nobody edits generated text.
type origin struct {
	file        string
	first, last int // lines of the document
	declared    Position
}

func (r *reader) noteOrigin(file string, d yamlfile.Document) {
	if match := originComment.FindSubmatch(d.Text); match != nil {
		line, _ := strconv.Atoi(string(match[2])) // it has at most nine digits
		last := d.LinesBefore + bytes.Count(bytes.TrimSuffix(d.Text, []byte("\n")), []byte("\n")) + 1
		r.origins = append(r.origins, origin{file, d.LinesBefore + 1, last, Position{File: shown(string(match[1])), Line: line}})
	}
}

// declaredAt returns the place at which the user can mend a problem.
func (r *reader) declaredAt(at Position) Position {
	for _, o := range r.origins {
		if at.File == o.file && o.first <= at.Line && at.Line <= o.last {
			return o.declared
		}
	}
	return at
}

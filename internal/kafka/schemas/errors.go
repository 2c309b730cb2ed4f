package schemas

import (
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// maxPath is how many names of fields an error has.
const maxPath = 20

// fieldError says in which field of a value something is wrong.
type fieldError struct {
	name string
	err  error // may name a field of this one
}

func (e *fieldError) Error() string {
	path := []string{e.name}
	err := e.err
	for {
		inner, is := err.(*fieldError) //nolint:errorlint // what inField has wrapped, nothing else
		if !is {
			break
		}
		path, err = append(path, inner.name), inner.err
	}
	if len(path) > maxPath {
		path = append(path[:maxPath], "…")
	}
	return "field " + strings.Join(path, ".") + ": " + err.Error()
}

func (e *fieldError) Unwrap() error { return e.err }

// inField names the field that err is about.
func inField(name string, err error) error { return &fieldError{name: name, err: err} }

// inPath names a field in other fields, the outermost first.
func inPath(path []string, err error) error {
	for _, name := range slices.Backward(path) {
		err = inField(cut(name), err)
	}
	return err
}

// cut shortens what a library says, which may quote a whole value.
func cut(text string) string { return wording.Cut(text, 300) }

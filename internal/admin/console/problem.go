package console

import (
	"errors"
	"net/http"
	"regexp"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// statusOf returns 0 for no error.
func statusOf(err error) int {
	if f, is := errors.AsType[*failure](err); is {
		return f.Status
	}
	if err != nil {
		return http.StatusInternalServerError
	}
	return 0
}

func isAboutRights(err error) bool {
	return statusOf(err) == http.StatusUnauthorized || statusOf(err) == http.StatusForbidden
}

var (
	// apiSubject is how the API begins an error about an address, which the page names already.
	apiSubject = regexp.MustCompile(`^[a-z-]+ (to )?address "([^"\\]|\\.)*": `)
	// apiField is how it names a part of a request.
	apiField = regexp.MustCompile(`^(?:query|path|body)\.(\w+): `)
	// apiAdvice is for programs.
	apiAdvice = strings.NewReplacer("; read it again and send its ETag as If-Match", "", ", or abandon the call with ?abandon=true", "")
)

// plain is an error without the words of the API, and without a full stop.
func plain(err error) string {
	text := apiSubject.ReplaceAllString(err.Error(), "")
	for _, kind := range []error{control.ErrConflict, control.ErrInvalid, control.ErrNotFound} {
		if _, why, is := strings.Cut(text, kind.Error()+": "); is {
			text = why
			break
		}
	}
	if strings.HasPrefix(text, "body.bytes: ") {
		return "the value is not in base64"
	}
	return strings.TrimSuffix(apiAdvice.Replace(apiField.ReplaceAllString(text, `the field "$1" is wrong: `)), ".")
}

// whyNotChanged claims that nothing was changed only where that is certain: a change of a function can fail partway.
func whyNotChanged(err error) string {
	switch status := statusOf(err); {
	case status < http.StatusInternalServerError:
		return "Nothing was changed: " + plain(err) + "."
	case status == http.StatusGatewayTimeout:
		return "This may or may not have been done: " + plain(err) + "."
	}
	return "This has not succeeded: " + plain(err) + "."
}

// showList answers with the page of a list. If its filter is refused, the page has the filter with its input, and no list.
func (r *request) showList(name, title string, page any, err error) error {
	if statusOf(err) == http.StatusUnprocessableEntity {
		r.problem = "Nothing was searched: " + plain(err) + "."
		r.render(name, http.StatusUnprocessableEntity, title, page)
		return nil
	}
	if err != nil {
		return err
	}
	return r.show(name, title, page)
}

package console

import (
	"errors"
	"net/http"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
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

// plain is an error without the words of the API, and without a full stop.
func plain(err error) string { return adminapi.ForPeople(err.Error()) }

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

package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// These cookies tell the next page what has become of a form.
const (
	doneCookie    = "statefun-done"
	problemCookie = "statefun-problem"
	againCookie   = "statefun-again" // the form had been sent before

	// longestNote leaves room for percent-encoding in the 4,096 bytes of a cookie.
	longestNote = 1000
)

// form reads what people have filled in, and what the template function fields has added.
func (r *request) form(most int64) (url.Values, error) {
	if err := readForm(r.w, r.http, most); err != nil {
		return nil, err
	}
	form := r.http.PostForm
	fixed, err := url.ParseQuery(form.Get("fields"))
	if err != nil {
		return nil, &failure{Status: http.StatusBadRequest, Title: "The form cannot be read", Detail: err.Error()}
	}
	form.Del("fields")
	maps.Copy(form, fixed)
	return form, nil
}

// once is the value of the field that tells a form from every other one. A form that comes back keeps the one that it had.
func once(had string) string {
	return cmp.Or(had, fmt.Sprintf("%d-%s", time.Now().Unix(), rand.Text()))
}

// formKey is the same each time that a form is sent with the same input. It is empty for a form without the field once. It leaves out the
// confirmation, because the first sending may have changed what the second one is asked.
func formKey(form url.Values) string {
	seconds, _, _ := strings.Cut(form.Get("once"), "-")
	shown, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return ""
	}
	input := maps.Clone(form)
	input.Del("sure")
	return adminapi.FormKey(time.Unix(shown, 0), input.Encode())
}

// countedOnce serves a form that changes something. A form that is sent again leads where the first one has led, unless that has failed.
// If it comes to another worker, the API knows it by its key.
func countedOnce(serve func(*request, url.Values) error) func(*request) error {
	return func(r *request) error {
		if err := r.mayOperate(); err != nil {
			return err
		}
		form, err := r.form(maxForm)
		if err != nil {
			return err
		}
		r.formKey = formKey(form)
		if r.formKey == "" {
			return serve(r, form)
		}
		// At the second click a browser drops its first request, whose answer it now waits for.
		r.http = r.http.WithContext(context.WithoutCancel(r.http.Context()))
		first := *r
		isDone := func(status int) bool { return status == http.StatusSeeOther && first.problem == "" }
		a, isFirst := r.s.forms.Answer(fmt.Sprintf("%q %s %s", r.caller.Name, r.http.URL.Path, r.formKey), isDone, func(w http.ResponseWriter) {
			first.w = w
			if err := serve(&first, form); err != nil {
				first.refuse(err)
			}
		})
		if !isFirst && a.Status == http.StatusSeeOther {
			setCookie(a, r.http, againCookie, "yes")
		}
		a.Send(r.w)
		return nil
	}
}

// leadTo ends a form with the way to a page, which shows the note of a cookie.
func (r *request) leadTo(path, noteCookie, note string) error {
	if noteCookie == problemCookie {
		r.problem = note
	}
	setCookie(r.w, r.http, noteCookie, wording.Cut(note, longestNote))
	http.Redirect(r.w, r.http, path, http.StatusSeeOther)
	return nil
}

// leadBack returns to the page whose button has failed.
func (r *request) leadBack(form url.Values, err error) error {
	if isAboutRights(err) {
		return err
	}
	return r.leadTo(ownPath(form.Get("back")), problemCookie, whyNotChanged(err))
}

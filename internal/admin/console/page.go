package console

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
)

const (
	// maxForm bounds what people send: the API takes values of up to 3 MiB.
	maxForm = 4 << 20

	// maxLogin is for a form that everybody may send.
	maxLogin = 256 << 10

	// formTimeout is how long a form may take to arrive.
	formTimeout = 10 * time.Second
)

// readForm reads what a form sends.
func readForm(w http.ResponseWriter, r *http.Request, most int64) error {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(formTimeout)) // a connection without deadlines is one of a test
	defer func() { _ = control.SetReadDeadline(time.Time{}) }()
	r.Body = http.MaxBytesReader(w, r.Body, most)
	var tooLarge *http.MaxBytesError
	switch err := r.ParseForm(); {
	case errors.As(err, &tooLarge):
		return &failure{Status: http.StatusRequestEntityTooLarge, Title: "Too large", Detail: fmt.Sprintf("This form may have %d bytes", most)}
	case err != nil:
		return &failure{Status: http.StatusBadRequest, Title: "The form cannot be read", Detail: err.Error()}
	}
	return nil
}

// request is one request for a page.
type request struct {
	s      *Server
	w      http.ResponseWriter
	http   *http.Request
	caller access.Caller

	formKey string // of the form that is served, if it has one
	problem string // with the input that the page shows again
}

// enter finds out who asks. Whoever may not see anything gets no further.
func (r *request) enter() error { return r.get("/caller", nil, &r.caller) }

// frame is what the layout shows around each page.
type frame struct {
	Title, Path string
	Caller      access.Caller
	LoggedIn    bool   // by a token, so that one can log out
	Done        string // what the last change did
	Again       bool   // its form had been sent before
	Problem     string // why it was not made, or what is wrong with the input
	Refused     bool   // the page shows the input, and no result
	Page        any
}

// MayOperate reports whether changes are offered.
func (f *frame) MayOperate() bool { return f.Caller.Role >= access.Operate }

// mayOperate keeps people from filling in a form that the API would refuse.
func (r *request) mayOperate() error {
	if r.caller.Role >= access.Operate {
		return nil
	}
	return &failure{Status: http.StatusForbidden, Title: "You may not change anything",
		Detail: "This needs the role operate, and you have " + r.caller.Role.String() + "."}
}

// MayRead reports whether values can be seen.
func (f *frame) MayRead() bool { return f.Caller.Role >= access.ReadPayloads }

type navLink struct {
	link
	Here bool
}

// sections has the pages that one reaches from those of nav.
var sections = map[string]string{
	"/function": "/", "/service": "/requests", "/address": "/addresses", "/state": "/addresses", "/message": "/addresses", "/operation": "/changes",
	"/run": "/workflows", "/map": "/addresses", "/entry": "/addresses",
}

// nav is the way to the other pages.
func nav(path string) (list []navLink) {
	for _, l := range []link{{"/", "Overview"}, {"/addresses", "Addresses"}, {"/workflows", "Workflows"}, {"/dead-letters", "Dead letters"},
		{"/requests", "HTTP requests"}, {"/workers", "Workers"}, {"/changes", "Changes"}} {
		list = append(list, navLink{l, l.Path == cmp.Or(sections[path], path)})
	}
	return list
}

// show answers with a page.
func (r *request) show(name, title string, page any) error {
	r.render(name, http.StatusOK, title, page)
	return nil
}

func (r *request) render(name string, status int, title string, page any) {
	f := &frame{Title: title, Path: r.http.URL.Path, Caller: r.caller, LoggedIn: tokenOf(r.http) != "", Page: page}
	if a, is := page.(*addressPage); is && a.Run != nil {
		f.Path = "/workflows"
	}
	f.Problem, f.Refused = r.problem, r.problem != ""
	if r.http.Method == http.MethodGet && r.http.Header.Get(updateHeader) == "" && !f.Refused { // An update shows no notes, so it takes none.
		take := func(name string) string {
			note := cookie(r.http, name)
			if note != "" && status != http.StatusServiceUnavailable { // That page loads itself again.
				setCookie(r.w, r.http, name, "")
			}
			return note
		}
		f.Done, f.Again, f.Problem = take(doneCookie), take(againCookie) != "", take(problemCookie)
	}
	var text bytes.Buffer // a page that fails half-way must not look like a short one
	if err := r.s.pages[name].ExecuteTemplate(&text, "layout.html", f); err != nil {
		r.s.logger.Error("a page of the console cannot be made", "page", name, "error", err)
		http.Error(r.w, "this page cannot be shown; the worker's log says why", http.StatusInternalServerError)
		return
	}
	r.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	shown := visible(text.Bytes())
	r.w.Header().Set("Content-Length", strconv.Itoa(len(shown)))
	r.w.WriteHeader(status)
	_, _ = r.w.Write(shown) // the reader has gone: nobody to tell
}

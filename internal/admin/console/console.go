// Package console serves the console: pages for a browser that show a running application, and change it.
//
// The pages are made from the admin API alone, in the name of whoever looks at them. So they show no more, and do no more, than the API
// lets that person.
//
// html/template renders them in the worker, and charts are SVG. So there is no build step and no second program, and the pages work
// without JavaScript. A short script fetches the page again every two seconds and changes what is different. It uses idiomorph, which
// keeps the focus and the position in a list; htmx is three times as large, and nothing else of it is needed.
//
//	console.go    which path leads to which page, and what every page passes
//	ask.go        requests to the admin API
//	login.go      a token becomes a cookie
//	page.go       what all pages have
//	overview.go   what is wrong; functions, workers
//	chart.go      drawings of the last ten minutes
//	topology.go   a drawing of what flows
//	layers.go     the places of its boxes and arrows
//	address.go    one address
//	entries.go    the entries of its maps
//	calls.go      its recorded calls
//	workflow.go   the steps of its run, if it is a workflow
//	addresses.go  lists of addresses
//	letters.go    dead letters
//	runs.go       the list of the runs of workflows
//	runchange.go  Retry, Cancel and Signal for a run
//	requests.go   HTTP requests of functions, and their services
//	form.go       what all forms pass, so that each counts once
//	problem.go    errors in plain words
//	change.go     what people change
//	edit.go       the forms for states, entries and messages
//	skip.go       the skip of a message; revert.go: the way back to an earlier state
//	operations.go what they change in bulk, and what was changed
//	text.go       how times, numbers and values are written
//	visible.go    texts of users that would act on the page
//	templates/    the pages; static/ what they load
package console

import (
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
)

//go:embed templates static
var files embed.FS

// Server is the console. It is an http.Handler for all paths that nothing else of the admin address has.
type Server struct {
	api     http.Handler
	logger  *slog.Logger
	pages   map[string]*template.Template
	mux     *http.ServeMux
	origins *http.CrossOriginProtection
	forms   adminapi.Once
}

// New makes the console on top of an admin API.
func New(api http.Handler, logger *slog.Logger) (*Server, error) {
	s := &Server{api: api, logger: logger, pages: map[string]*template.Template{}, mux: http.NewServeMux(), origins: http.NewCrossOriginProtection()}
	layout, err := template.New("layout.html").Funcs(functions).ParseFS(files, "templates/layout.html", "templates/parts.html")
	if err != nil {
		return nil, fmt.Errorf("read the layout of the console: %w", err)
	}
	names, err := fs.Glob(files, "templates/*.html")
	if err != nil {
		return nil, fmt.Errorf("list the pages of the console: %w", err)
	}
	for _, path := range names {
		name := strings.TrimSuffix(strings.TrimPrefix(path, "templates/"), ".html")
		page, err := layout.Clone()
		if err == nil {
			_, err = page.ParseFS(files, path)
		}
		if err != nil {
			return nil, fmt.Errorf("read page %s of the console: %w", name, err)
		}
		s.pages[name] = page
	}
	s.mux.Handle("GET /static/", cached(http.FileServerFS(files)))
	for pattern, show := range map[string]func(*request) error{
		"GET /{$}":          overview,
		"GET /function":     function,
		"GET /addresses":    addresses,
		"GET /address":      address,
		"GET /state":        editState,
		"GET /map":          mapEntries,
		"POST /map":         findEntries,
		"GET /entry":        editEntry,
		"GET /message":      editMessage,
		"GET /dead-letters": letters,
		"GET /workflows":    runs,
		"POST /run":         countedOnce(changeRun),
		"GET /requests":     requests,
		"GET /service":      service,
		"GET /workers":      workers,
		"POST /change":      countedOnce(change),
		"GET /changes":      changes,
		"GET /operation":    operation,
		"POST /operation":   countedOnce(begin),
	} {
		s.mux.HandleFunc(pattern, s.page(show))
	}
	s.mux.HandleFunc("GET /login", s.showLogin)
	s.mux.HandleFunc("POST /login", s.login)
	s.mux.HandleFunc("POST /logout", s.logout)
	s.mux.HandleFunc("GET /", s.page(func(r *request) error {
		return &failure{Status: http.StatusNotFound, Title: "No such page", Detail: "The console has no page " + r.http.URL.Path}
	}))
	return s, nil
}

// policy keeps a page from loading or running anything that does not come from this address, and others from showing it in a frame.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

// ServeHTTP answers a request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Frame-Options", "DENY")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	if err := s.origins.Check(r); err != nil {
		const title = "This comes from another site"
		(&request{s: s, w: w, http: r}).render("failure", http.StatusForbidden, title,
			&failure{Title: title, Detail: "A page of another site has sent a change. Nothing was changed."})
		return
	}
	s.mux.ServeHTTP(w, r)
}

// cached lets browsers keep what is part of the program, and ask each time whether it is still the same.
func cached(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("ETag", etag(r.URL.Path))
		next.ServeHTTP(w, r)
	})
}

// page serves a page, or says why it cannot.
func (s *Server) page(show func(*request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		q := &request{s: s, w: w, http: r}
		err := q.enter()
		if err == nil {
			err = show(q)
		}
		if err != nil {
			q.refuse(err)
		}
	}
}

// refuse says why a page cannot be shown, or leads to the login.
func (r *request) refuse(err error) {
	var f *failure
	if !errors.As(err, &f) {
		f = &failure{Status: http.StatusInternalServerError, Title: "This page cannot be shown", Detail: err.Error()}
	}
	if f.Status == http.StatusUnauthorized && r.http.Method == http.MethodGet {
		http.Redirect(r.w, r.http, loginPath(r.http), http.StatusSeeOther)
		return
	}
	if f.Status == http.StatusUnauthorized {
		r.holdForm()
		return
	}
	if f.Title == http.StatusText(f.Status) { // of the API
		f = &failure{Status: f.Status, Title: "This page cannot be shown", Detail: plain(f)}
	}
	if f.Status == http.StatusServiceUnavailable && r.http.Method == http.MethodGet {
		r.w.Header().Set("Refresh", "1") // a worker that starts, or partitions that move
	}
	r.render("failure", f.Status, f.Title, f)
}

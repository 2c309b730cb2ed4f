package console

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// button is a change that a page offers.
type button struct {
	ask bool // show first what it will do, and do it only then
	to  func(form url.Values) call
}

// buttons are the changes, by the value of the form's field "action".
var buttons = map[string]button{
	"retry":           {false, ofAddress(http.MethodPost, "retry")},
	"pause":           {true, ofAddress(http.MethodPost, "pause")},
	"resume":          {false, ofAddress(http.MethodPost, "resume")},
	"skip":            {true, ofAddress(http.MethodPost, "skip")},
	"cancel-timer":    {true, ofAddress(http.MethodDelete, "timers", "token")},
	"delete-state":    {true, ofAddress(http.MethodDelete, "state", "name")},
	"set-state":       {false, withValue(http.MethodPut, "state", "name")},
	"delete-entry":    {true, ofEntry(ofAddress(http.MethodDelete, "state", "name"))},
	"set-entry":       {false, ofEntry(withValue(http.MethodPut, "state", "name"))},
	"revert":          {true, ofRevert},
	"send":            {false, withValue(http.MethodPost, "send")},
	"retry-function":  {false, ofFunction("retry")},
	"pause-function":  {true, ofFunction("pause")},
	"resume-function": {false, ofFunction("resume")},
	"replay-letter":   {false, ofLetter("replay")},
	"drop-letter":     {true, ofLetter("drop")},
	"retry-request":   {false, ofRequest("retry")},
	"end-request":     {true, ofRequest("end")},
}

// ofAddress makes the call for an address. The last part of the path may be a field of the form.
func ofAddress(method, part string, field ...string) func(url.Values) call {
	return func(form url.Values) call {
		parts := []string{part}
		for _, name := range field {
			parts = append(parts, form.Get(name))
		}
		path, query := at(form.Get("function"), form.Get("id"), parts...)
		return call{method: method, path: path, query: query, match: form.Get("match")}
	}
}

// withValue is ofAddress with a value as the body.
func withValue(method, part string, field ...string) func(url.Values) call {
	simple := ofAddress(method, part, field...)
	return func(form url.Values) call {
		c := simple(form)
		text := strings.ReplaceAll(form.Get("value"), "\r\n", "\n") // browsers send line ends so
		as := "text"
		if form.Get("as") == "bytes" {
			as, text = "bytes", strings.Join(strings.Fields(text), "")
		}
		c.body = map[string]string{"type": strings.TrimSpace(form.Get("type")), as: text}
		return c
	}
}

func ofFunction(action string) func(url.Values) call {
	return func(form url.Values) call {
		return call{method: http.MethodPost, path: adminapi.FunctionPath(protocol.SplitTypeName(form.Get("function")), action), query: url.Values{}}
	}
}

func ofLetter(action string) func(url.Values) call {
	return func(form url.Values) call {
		return call{method: http.MethodPost, path: "/dead-letters/" + url.PathEscape(form.Get("partition")) + "/" + url.PathEscape(form.Get("offset")) + "/" + action,
			query: url.Values{}}
	}
}

// question is the page that shows what a change will do.
type question struct {
	What         string
	Function, ID string // what is changed, if it is one of them
	Fields       string
	Back         string
}

// changed is what the API answers to a change: of one owner, or of all workers.
type changed struct {
	control.Committed
	Workers []control.Committed `json:"workers"`
}

func (c *changed) String() string {
	if len(c.Workers) == 0 {
		return c.Done
	}
	var all []string
	for _, w := range c.Workers {
		all = append(all, w.Done)
	}
	return strings.Join(slices.Compact(all), "; ")
}

// form reads what people have filled in, and what the template function fields has added.
func (r *request) form() (url.Values, error) {
	if err := readForm(r.w, r.http, maxForm); err != nil {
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

// change makes a change and leads back to the page that offered it.
func change(r *request) error {
	form, err := r.form()
	if err != nil {
		return err
	}
	b, known := buttons[form.Get("action")]
	if !known {
		return &failure{Status: http.StatusBadRequest, Title: "No such change", Detail: "The console cannot " + form.Get("action")}
	}
	back := ownPath(form.Get("back"))
	c := b.to(form)
	var done changed
	if b.ask && form.Get("sure") == "" {
		c.query.Set("dryRun", "true")
		if err := r.do(c, &done); err != nil {
			return err
		}
		form.Set("sure", "yes")
		return r.show("question", "Are you sure?", &question{done.String(), form.Get("function"), form.Get("id"), form.Encode(), back})
	}
	if err := r.do(c, &done); err != nil {
		return err
	}
	setCookie(r.w, r.http, doneCookie, shownID(done.String())) // a cookie has at most 4,096 bytes
	http.Redirect(r.w, r.http, back, http.StatusSeeOther)
	return nil
}

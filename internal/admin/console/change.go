package console

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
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
	"cancel-timer":    {true, ofAddress(http.MethodDelete, "timers", "token")},
	"delete-state":    {true, ofAddress(http.MethodDelete, "state", "name")},
	"set-state":       {false, withValue(http.MethodPut, "state", "name")},
	"delete-entry":    {true, ofEntry(ofAddress(http.MethodDelete, "state", "name"))},
	"set-entry":       {false, ofEntry(withValue(http.MethodPut, "state", "name"))},
	"retry-function":  {false, ofFunction("retry")},
	"pause-function":  {true, ofFunction("pause")},
	"resume-function": {false, ofFunction("resume")},
	"replay-letter":   {false, ofLetter("replay")},
	"drop-letter":     {true, ofLetter("drop")},
	"retry-request":   {false, ofRequest("retry")},
	"end-request":     {true, ofRequest("end")},
}

// dialogues are the changes that may need more than one question or call.
var dialogues = map[string]func(*request, url.Values) error{"send": sendMessage, "skip": skip, "revert": revert}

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
		as, typename := "text", strings.TrimSpace(form.Get("type"))
		if values.IsWrapped(typename) && typename != values.String { // People end a number with Enter.
			text = strings.TrimSpace(text)
		}
		if method == http.MethodPut && form.Has("new") {
			c.query.Set("new", "true")
		}
		if form.Get("as") == "bytes" {
			as, text = "bytes", strings.Join(strings.Fields(text), "")
		}
		c.body = map[string]string{"type": typename, as: text}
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

// change makes a change and leads back to the page that offered it.
func change(r *request, form url.Values) error {
	if dialogue := dialogues[form.Get("action")]; dialogue != nil {
		return dialogue(r, form)
	}
	b, known := buttons[form.Get("action")]
	switch {
	case !known:
		return &failure{Status: http.StatusBadRequest, Title: "No such change", Detail: "The console cannot " + form.Get("action")}
	case b.ask:
		return r.changeIfSure(form, b.to(form))
	}
	return r.makeChange(form, b.to(form))
}

// changeIfSure makes a change if the user has confirmed what it would do now. Otherwise it asks.
func (r *request) changeIfSure(form url.Values, c call) error {
	what, err := r.dryRun(c)
	switch {
	case err != nil:
		return r.leadBack(form, err)
	case form.Get("sure") == digest(what):
		return r.makeChange(form, c)
	case form.Has("sure"):
		r.problem = "Nothing was changed: the result would no longer be the one that you have confirmed."
	}
	return r.ask(form, what)
}

// dryRun returns what a change would do.
func (r *request) dryRun(c call) (what string, err error) {
	c.query.Set("dryRun", "true")
	defer c.query.Del("dryRun")
	var done changed
	err = r.do(c, &done)
	return done.String(), err
}

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

func (r *request) ask(form url.Values, what string) error {
	form.Set("sure", digest(what))
	return r.show("question", "Are you sure?", &question{what, form.Get("function"), form.Get("id"), form.Encode(), ownPath(form.Get("back"))})
}

func (r *request) makeChange(form url.Values, c call) error {
	var done changed
	return r.tell(form, &done, r.do(c, &done))
}

// tell says what has become of a change. A form with input comes back if it has failed.
func (r *request) tell(form url.Values, done *changed, err error) error {
	switch {
	case err == nil:
		return r.leadTo(ownPath(form.Get("back")), doneCookie, done.String())
	case formsOfValues[form.Get("action")] != nil:
		return r.returnForm(form, err)
	}
	return r.leadBack(form, err)
}

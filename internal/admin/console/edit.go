package console

import (
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// valueForm is the form for a state, an entry or a message, as it is first shown or as it comes back.
type valueForm struct {
	Function, ID string
	Name, Key    string // of the state, and of its entry
	New          bool   // the user names the state, the key, or the id that gets the message
	Type, Text   string
	AsBytes      bool
	Match, Once  string

	Now       *control.Value     // what has been written since the user began
	Functions []control.Function // to choose from
	Types     []string           // that the module gives the function
	Doubted   string             // the message is sent if the user insists on this
}

// formsOfValues show the forms that have input, by their actions.
var formsOfValues = map[string]func(*request, int, *valueForm) error{"set-state": showState, "set-entry": showEntry, "send": showMessage}

// newValueForm begins a form for the address and the state that the request names.
func newValueForm(r *request) (*valueForm, error) {
	return &valueForm{Function: r.query("function"), ID: r.query("id"), Name: r.query("name"), Key: r.query("key")}, r.mayOperate()
}

func sentValueForm(form url.Values) *valueForm {
	return &valueForm{
		Function: form.Get("function"), ID: form.Get("id"), Name: form.Get("name"), Key: form.Get("key"), New: form.Has("new"),
		Type: form.Get("type"), Text: form.Get("value"), AsBytes: form.Get("as") == "bytes", Match: form.Get("match"), Once: form.Get("once"),
	}
}

func (f *valueForm) fill(v control.Value, etag string) {
	f.Type, f.Text, f.Match = v.Type, v.Text, etag
	f.AsBytes = len(v.Bytes) > 0 && (v.Text == "" || lossy(v.Text))
	if f.AsBytes {
		f.Text = base64.StdEncoding.EncodeToString(v.Bytes)
	}
}

// stored reads the state or the entry that the form is for.
func (f *valueForm) stored(r *request, isEntry bool) (v control.StateValue, err error) {
	path, query := at(f.Function, f.ID, "state", f.Name)
	if isEntry { // An entry has the same fields for its value and its ETag.
		path += "/entry"
		query.Set("key", f.Key)
	}
	err = r.get(path, query, &v)
	return v, err
}

// returnForm shows a form again with its input. If its value has changed meanwhile, the form shows that one too, and then replaces only that.
func (r *request) returnForm(form url.Values, err error) error {
	if isAboutRights(err) {
		return err
	}
	f, status := sentValueForm(form), statusOf(err)
	r.problem = whyNotChanged(err)
	if f.Match != "" && (status == http.StatusPreconditionFailed || status == http.StatusNotFound) {
		switch now, err := f.stored(r, form.Get("action") == "set-entry"); {
		case err == nil && !now.IsMap():
			f.Now, f.Match, f.Type = &now.Value, now.ETag, now.Value.Type
			r.problem = "Nothing was changed: the value has changed since you opened this form. Write again to replace what it is now."
		case statusOf(err) == http.StatusNotFound:
			f.New, f.Match = true, ""
			r.problem = "Nothing was changed: the value was deleted since you opened this form. Write again to add it anew."
		}
	}
	return formsOfValues[form.Get("action")](r, status, f)
}

func editState(r *request) error {
	f, err := newValueForm(r)
	if err != nil {
		return err
	}
	f.New = f.Name == ""
	if !f.New {
		v, err := f.stored(r, false)
		if err != nil {
			return err
		}
		if v.IsMap() {
			http.Redirect(r.w, r.http, mapPath(f.Function, f.ID, f.Name), http.StatusSeeOther)
			return nil
		}
		f.fill(v.Value, v.ETag)
	}
	return showState(r, http.StatusOK, f)
}

func showState(r *request, status int, f *valueForm) error {
	title := f.Name
	if f.New {
		title = "New value"
	}
	r.render("state", status, title, f)
	return nil
}

func editEntry(r *request) error {
	f, err := newValueForm(r)
	if err != nil {
		return err
	}
	f.New = !r.http.URL.Query().Has("key")
	if !f.New {
		v, err := f.stored(r, true)
		if err != nil {
			return err
		}
		f.fill(v.Value, v.ETag)
	}
	return showEntry(r, http.StatusOK, f)
}

func showEntry(r *request, status int, f *valueForm) error {
	title := shownID(f.Key) + " · " + f.Name
	if f.New {
		title = "New entry"
	}
	r.render("entry", status, title, f)
	return nil
}

// editMessage asks for the function first, because its types depend on it.
func editMessage(r *request) error {
	f, err := newValueForm(r)
	if err != nil {
		return err
	}
	f.New = !r.http.URL.Query().Has("id")
	if err := checkFunction(f.Function); err != nil {
		if f.Function != "" {
			r.problem = "Choose a function: " + plain(err) + "."
		}
		if f.Functions, err = r.functions(); err != nil {
			return err
		}
		return r.show("receiver", "Choose a function", f)
	}
	return showMessage(r, http.StatusOK, f)
}

func showMessage(r *request, status int, f *valueForm) error {
	all, _ := r.functions() // The input must come back also without the offer of types.
	if known := findFunction(all, f.Function); known != nil {
		f.Types = known.Types
	}
	if f.Type == "" && len(f.Types) == 1 {
		f.Type = f.Types[0]
	}
	r.render("message", status, "Send a message", f)
	return nil
}

// sendMessage asks before it sends what may make the address fail. It cannot refuse that, because functions take more than the module names.
func sendMessage(r *request, form url.Values) error {
	f, c := sentValueForm(form), withValue(http.MethodPost, "send")(form)
	all, err := r.functions()
	if err != nil {
		return r.returnForm(form, err)
	}
	typename, doubt := strings.TrimSpace(f.Type), ""
	switch known := findFunction(all, f.Function); {
	case known == nil:
		doubt = "the module does not name this function, and it has had no message yet. If its name is wrong"
	case len(known.Types) > 0 && !slices.Contains(known.Types, typename):
		doubt = "the module gives this function no message of the type " + shownID(typename) + ". If the function cannot read it"
	}
	if doubt == "" || form.Get("sure") == digest(doubt) {
		form.Set("back", addressPath(f.Function, f.ID))
		return r.makeChange(form, c)
	}
	if _, err := r.dryRun(c); err != nil {
		return r.returnForm(form, err)
	}
	f.Doubted, r.problem = digest(doubt), "Nothing was sent yet: "+doubt+", the address fails until you skip the message."
	return showMessage(r, http.StatusOK, f)
}

func (r *request) functions() ([]control.Function, error) {
	var list adminapi.FunctionList
	err := r.get("/functions", nil, &list)
	return list.Functions, err
}

// findFunction returns nil if the list lacks the name.
func findFunction(all []control.Function, name string) *control.Function {
	if i := slices.IndexFunc(all, func(f control.Function) bool { return f.Function == name }); i >= 0 {
		return &all[i]
	}
	return nil
}

package console

import (
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
)

// tokenCookie has the token of whoever is logged in, so that any worker knows him: workers share no sessions. Scripts cannot read it, and
// forms of other sites do not send it.
const tokenCookie = "statefun-token"

func tokenOf(r *http.Request) string { return cookie(r, tokenCookie) }

// loginPath leads back to the page that was asked for.
func loginPath(r *http.Request) string {
	return "/login?" + url.Values{"back": {r.URL.RequestURI()}}.Encode()
}

// login is the page on which one gives a token.
type login struct {
	Back, Error string
	Held        string // a form that was sent without a log-in, in base64
}

// ownPath is a path of the console, never of another site.
func ownPath(path string) string {
	u, err := url.Parse(path)
	if err != nil || u.Host != "" || u.Scheme != "" || !strings.HasPrefix(path, "/") || strings.HasPrefix(path, "//") || strings.Contains(path, `\`) {
		return "/"
	}
	return path
}

func (s *Server) showLogin(w http.ResponseWriter, r *http.Request) {
	(&request{s: s, w: w, http: r}).render("login", http.StatusOK, "Log in", login{Back: ownPath(r.URL.Query().Get("back"))})
}

func (s *Server) login(w http.ResponseWriter, r *http.Request) {
	q := &request{s: s, w: w, http: r}
	if err := readForm(w, r, maxLogin); err != nil {
		q.refuse(err)
		return
	}
	back, token := ownPath(r.PostForm.Get("back")), strings.TrimSpace(r.PostForm.Get("token"))
	held := r.PostForm.Get("held")
	r.Header.Del("Cookie") // of an earlier login
	r.AddCookie(&http.Cookie{Name: tokenCookie, Value: url.QueryEscape(token)})
	if err := q.enter(); err != nil || token == "" {
		q.caller = access.Caller{}
		q.render("login", http.StatusUnauthorized, "Log in",
			login{Back: back, Held: held, Error: "This token is not known here. The worker's token file has one line for each."})
		return
	}
	setCookie(w, r, tokenCookie, token)
	if held == "" {
		http.Redirect(w, r, back, http.StatusSeeOther)
	} else if err := q.returnHeld(held); err != nil {
		q.refuse(err)
	}
}

// holdForm asks for a log-in, and keeps the form that was sent without one in that page. Workers keep nothing for strangers.
func (r *request) holdForm() {
	page := login{Back: "/", Error: "You are logged out, so nothing was changed. Log in, and your input comes back."}
	form, err := r.form(maxLogin / 4) // which leaves room for its encodings
	if err == nil {
		page.Held = base64.RawURLEncoding.EncodeToString([]byte(form.Encode()))
	}
	if err != nil || len(page.Held) > maxLogin/2 {
		page.Held, page.Error = "", "You are logged out, so nothing was changed. To keep your input, log in in another tab, and then reload this one."
	}
	r.caller = access.Caller{}
	r.render("login", http.StatusUnauthorized, "Log in", page)
}

// returnHeld shows the form that holdForm has kept. It changes nothing, because somebody else may have logged in.
func (r *request) returnHeld(held string) error {
	const note = "Nothing was changed, because you were logged out. Now you can try again."
	text, _ := base64.RawURLEncoding.DecodeString(held) // What cannot be read leads to the overview.
	form, _ := url.ParseQuery(string(text))
	form.Del("sure")
	show := formsOfValues[form.Get("action")]
	_, isOfRun := runActions[form.Get("action")]
	if r.mayOperate() != nil || show == nil && !isOfRun {
		return r.leadTo(ownPath(form.Get("back")), problemCookie, note)
	}
	r.problem = note
	if isOfRun {
		return changeRun(r, form)
	}
	return show(r, http.StatusOK, sentValueForm(form))
}

func (s *Server) logout(w http.ResponseWriter, r *http.Request) {
	setCookie(w, r, tokenCookie, "")
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}

// cookie is the text of a cookie, empty if there is none.
func cookie(r *http.Request, name string) string {
	c, err := r.Cookie(name)
	if err != nil {
		return ""
	}
	text, err := url.QueryUnescape(c.Value)
	if err != nil {
		return "" // not one of ours
	}
	return text
}

// setCookie sets a cookie until the browser is closed; without a text it deletes it.
func setCookie(w http.ResponseWriter, r *http.Request, name, text string) {
	c := &http.Cookie{Name: name, Value: url.QueryEscape(text), Path: "/", HttpOnly: true, Secure: r.TLS != nil, SameSite: http.SameSiteLaxMode}
	if text == "" {
		c.MaxAge = -1
	}
	http.SetCookie(w, c)
}

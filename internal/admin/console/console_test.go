package console_test

import (
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/console"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// visitor is somebody who looks at the console without a browser.
type visitor struct {
	http.Handler
	cookies []*http.Cookie
}

// serve makes the console of a worker.
func serve(t *testing.T, w *controltest.Worker, who access.Config) *visitor {
	t.Helper()
	logger := slog.New(slog.NewTextHandler(t.Output(), nil))
	guard, err := access.New(who, logger)
	if err != nil {
		t.Fatal(err)
	}
	api, err := adminapi.New(adminapi.Config{Worker: w, Access: guard, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	pages, err := console.New(api, logger)
	if err != nil {
		t.Fatal(err)
	}
	return &visitor{Handler: pages}
}

// send asks for a page, or sends a form. As a browser does, it keeps the cookies.
func (v *visitor) send(t *testing.T, method, path string, form url.Values, header ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, strings.NewReader(form.Encode()))
	r.RemoteAddr = "127.0.0.1:1"
	if form != nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	for _, c := range v.cookies {
		r.AddCookie(c)
	}
	w := httptest.NewRecorder()
	v.ServeHTTP(w, r)
	v.cookies = append(v.cookies, w.Result().Cookies()...)
	return w
}

// get asks for a page that exists.
func (v *visitor) get(t *testing.T, path string) string {
	t.Helper()
	w := v.send(t, http.MethodGet, path, nil)
	if w.Code != http.StatusOK {
		t.Errorf("%s: %d %s", path, w.Code, w.Body)
	}
	return w.Body.String()
}

var (
	forms  = regexp.MustCompile(`(?s)<form [^>]*method="post" action="([^"]*)">(.*?)</form>`)
	inputs = regexp.MustCompile(`<(?:input|button) [^>]*name="([^"]*)" value="([^"]*)"`)
)

// press sends the first form of a page that has a button or a field with this value, or of this name, and what was filled in.
func (v *visitor) press(t *testing.T, page, value string, filled url.Values) *httptest.ResponseRecorder {
	t.Helper()
	for _, form := range forms.FindAllStringSubmatch(page, -1) {
		sent, has := url.Values{}, false
		for _, in := range inputs.FindAllStringSubmatch(form[2], -1) {
			name, is := html.UnescapeString(in[1]), html.UnescapeString(in[2])
			if has = has || is == value || name == value; sent.Get(name) == "" || is == value { // of several buttons only one is sent
				sent.Set(name, is)
			}
		}
		if has {
			for name, list := range filled {
				sent[name] = list
			}
			return v.send(t, http.MethodPost, form[1], sent)
		}
	}
	t.Fatalf("no form has %q: %s", value, page)
	return nil
}

package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
)

func TestALogInLeadsBackToThePage(t *testing.T) { synctest.Test(t, testALogInLeadsBackToThePage) }

func testALogInLeadsBackToThePage(t *testing.T) {
	_, w, _ := shop("")
	v := serve(t, w, tokens(t, "view"))
	asked := v.send(t, http.MethodGet, "/addresses?status=failing", nil)
	if to := asked.Header().Get("Location"); asked.Code != http.StatusSeeOther || to != "/login?back=%2Faddresses%3Fstatus%3Dfailing" {
		t.Fatalf("%d to %s", asked.Code, to)
	}
	page := v.get(t, asked.Header().Get("Location"))
	if w := v.press(t, page, "/addresses?status=failing", url.Values{"token": {"wrong"}}); w.Code != http.StatusUnauthorized ||
		!strings.Contains(w.Body.String(), "This token is not known here") {
		t.Errorf("a wrong token: %d %s", w.Code, w.Body)
	}
	in := v.press(t, page, "/addresses?status=failing", url.Values{"token": {" view\n"}})
	if to := in.Header().Get("Location"); in.Code != http.StatusSeeOther || to != "/addresses?status=failing" {
		t.Errorf("%d to %s", in.Code, to)
	}
	if c := in.Result().Cookies(); len(c) != 1 || !c[0].HttpOnly || c[0].SameSite != http.SameSiteLaxMode {
		t.Errorf("the cookies are %v", c)
	}
	v.get(t, "/addresses?status=failing")

	out := v.send(t, http.MethodPost, "/logout", url.Values{})
	if c := out.Result().Cookies(); len(c) != 1 || c[0].MaxAge >= 0 {
		t.Errorf("after the log-out the cookies are %v", c)
	}
}

func TestALogInLeadsToNoOtherSite(t *testing.T) { synctest.Test(t, testALogInLeadsToNoOtherSite) }

func testALogInLeadsToNoOtherSite(t *testing.T) {
	_, w, _ := shop("")
	v := serve(t, w, tokens(t, "view"))
	for back, want := range map[string]string{
		"/workers": "/workers", "": "/", "https://example.com/": "/", "//example.com/": "/", `/\example.com`: "/", "workers": "/", "/%zz": "/",
	} {
		if w := v.send(t, http.MethodPost, "/login", url.Values{"token": {"view"}, "back": {back}}); w.Header().Get("Location") != want {
			t.Errorf("%q leads to %q, want %q", back, w.Header().Get("Location"), want)
		}
	}
}

package module

import (
	"slices"
	"strings"
	"testing"
)

func TestOriginsAreKeptAsBrowsersSendThem(t *testing.T) {
	for list, want := range map[string][]string{
		`[]`: nil,
		`[HTTPS://Shop.Example.com:443/, https://shop.example.com]`:          {"https://shop.example.com"},
		`[http://localhost:3000, http://localhost:80, https://localhost:80]`: {"http://localhost:3000", "http://localhost", "https://localhost:80"},
		`["http://[0:0::1]:03000", capacitor://localhost]`:                   {"http://[::1]:3000", "capacitor://localhost"},
	} {
		m := mustLoad(t, httpIngressText("  origins: "+list+"\n")+tail)
		if got := m.HTTPIngresses[0].Origins; !slices.Equal(got, want) {
			t.Errorf("%s: the origins are %q, want %q", list, got, want)
		}
		if shown, err := m.YAML(); err != nil || strings.Contains(string(shown), "origins:") != (want != nil) {
			t.Errorf("%s is printed as %s, %v", list, shown, err)
		}
	}
}

func TestOriginsThatNoBrowserSendsAreRefused(t *testing.T) {
	for list, want := range map[string]string{
		`https://a.example`:               "must be a list",
		`["*"]`:                           "cannot be a pattern",
		`["https://*.example"]`:           "cannot be a pattern",
		`["null"]`:                        "the scheme, the host",
		`[null]`:                          "origins[0]",
		`[""]`:                            "origins[0]",
		`[localhost:3000]`:                "the scheme, the host",
		`[a.example]`:                     "the scheme, the host",
		`[https://a.example/shop]`:        "no user, path or query",
		`["https://u:hunter2@a.example"]`: "no user, path or query",
		`["https://a.example,b.example"]`: "one name in ASCII",
		`[https://bücher.example]`:        "xn--",
		`[https://a.example:70000]`:       "1 to 65535",
	} {
		r := newReader(Options{})
		r.read("module.yaml", []byte(httpIngressText("  origins: "+list+"\n")+tail))
		r.readDocuments()
		if got := lines(r.problems); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: the problems are %q, want %q", list, got, want)
		}
	}
}

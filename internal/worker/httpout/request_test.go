package httpout

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/httprequest"
	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestTheHeadersOfTheModuleAreItsOwn(t *testing.T) {
	e := egress("https://bank.example.com/v1/")
	e.Headers = []module.HTTPHeader{{Name: "Authorization", Value: "Bearer secret-token"}}
	for given, want := range map[string]string{
		`{"headers":{"AUTHORIZATION":"mine"}}`:   "the module sets this header",
		`{"headers":{"idempotency-key":"mine"}}`: "give its value as key",
		`{"headers":{"accept":"text/csv"}}`:      "",
	} {
		_, err := AcceptRequest([]byte(given), &e)
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%s: error %v, want one with %q", given, err, want)
		}
	}
}

// A worker of 0.9.0 refuses a stored request with the key share, even an empty one. The other values must keep their bytes.
func TestTheShareIsStoredOutsideTheJSON(t *testing.T) {
	for given, want := range map[string]stored{
		`{ "path": "a", "json": {"share": 1} }`:                    {value: []byte(`{ "path": "a", "json": {"share": 1} }`)},
		`{"share":"ü 1","json":{"share": "<", "b": 1.50},"tag":7}`: {value: []byte(`{"json":{"share": "<", "b": 1.50},"tag":7}`), share: "ü 1"},
		`{"\u0073hare":"a"}`:                                       {value: []byte(`{}`), share: "a"},
		`{"share":"","key":"k"}`:                                   {value: []byte(`{"key":"k"}`)},
		`{"share":null,"json":null}`:                               {value: []byte(`{"json":null}`)},
	} {
		r, err := AcceptRequest([]byte(given), &usual)
		if err != nil || string(r.WithoutShare) != string(want.value) || r.Share != want.share {
			t.Errorf("%s is stored as %s with the share %q, error %v", given, r.WithoutShare, r.Share, err)
		}
	}
}

func FuzzParseRequest(f *testing.F) {
	f.Add([]byte(`{"path":"a/%2e%2e/b?c","headers":{"a":"b"},"json":[1],"tag":2,"key":"k"}`))
	c, err := newClient(&module.HTTPEgress{URL: "https://bank.example.com/v1/", KeyHeader: "Idempotency-Key"}, nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		r, err := httprequest.Parse(value)
		if err != nil {
			return
		}
		request, err := c.request(t.Context(), &r, c.own.Load(), nil)
		if err != nil {
			t.Fatalf("%s is accepted, but is no request: %v", value, err)
		}
		if u := request.URL; u.Host != "bank.example.com" || u.Scheme != "https" || !strings.HasPrefix(u.JoinPath().Path, "/v1/") {
			t.Fatalf("%s leads to %s", value, u)
		}
	})
}

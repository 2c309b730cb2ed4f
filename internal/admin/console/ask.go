package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// failure is an error of the admin API, with the fields of RFC 9457.
type failure struct {
	Status int    `json:"status"`
	Title  string `json:"title"`
	Detail string `json:"detail"`
}

func (f *failure) Error() string { return f.Detail }

// call is a request to the admin API.
type call struct {
	method, path string
	query        url.Values
	match        string // ETag for If-Match
	body         any
}

// at is where the API has an address.
func at(function, id string, parts ...string) (path string, query url.Values) {
	return adminapi.AddressPath(protocol.Address{Type: protocol.SplitTypeName(function), ID: id}, parts...)
}

// get asks the admin API and reads its answer into the value that into points to.
func (r *request) get(path string, query url.Values, into any) error {
	return r.do(call{method: http.MethodGet, path: path, query: query}, into)
}

// do sends a request to the admin API, in the same process and in the name of whoever has sent the request for the page: the guard of the
// API sees his address, his certificate and his headers.
func (r *request) do(c call, into any) error {
	out := r.http.Clone(r.http.Context())
	path, err := url.Parse(adminapi.Prefix + c.path + "?" + c.query.Encode())
	if err != nil {
		return fmt.Errorf("ask the admin API for %q: %w", c.path, err)
	}
	out.Method, out.URL, out.Body, out.ContentLength = c.method, path, http.NoBody, 0
	for _, name := range []string{"Content-Type", "Content-Length", "If-None-Match", "If-Modified-Since", "Range"} {
		out.Header.Del(name)
	}
	if c.body != nil {
		text, err := json.Marshal(c.body)
		if err != nil {
			return fmt.Errorf("write a request to the admin API: %w", err)
		}
		out.Body, out.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
		out.Header.Set("Content-Type", "application/json")
	}
	if c.match != "" {
		out.Header.Set("If-Match", `"`+c.match+`"`)
	}
	if r.formKey != "" && c.method != http.MethodGet && !c.query.Has("dryRun") {
		out.Header.Set(adminapi.FormHeader, r.formKey)
	}
	if token := tokenOf(r.http); token != "" {
		out.Header.Set("Authorization", "Bearer "+token)
	}
	a := adminapi.NewAnswer()
	r.s.api.ServeHTTP(a, out)
	if a.Status >= http.StatusMultipleChoices {
		f := &failure{Status: a.Status, Title: http.StatusText(a.Status)}
		_ = json.Unmarshal(a.Body, f) // an answer without a reason has its status
		return f
	}
	if err := json.Unmarshal(a.Body, into); err != nil {
		return fmt.Errorf("read the answer of the admin API: %w", err)
	}
	return nil
}

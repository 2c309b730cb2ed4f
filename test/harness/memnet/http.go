package memnet

import (
	"net/http"
	"net/http/httptest"
)

// NewServer is httptest.NewServer on this network.
func NewServer(h http.Handler) *httptest.Server {
	s := NewUnstartedServer(h)
	s.Start()
	return s
}

// NewTLSServer is httptest.NewTLSServer on this network.
func NewTLSServer(h http.Handler) *httptest.Server {
	s := NewUnstartedServer(h)
	s.StartTLS()
	return s
}

// NewUnstartedServer is httptest.NewUnstartedServer on this network.
func NewUnstartedServer(h http.Handler) *httptest.Server {
	listener, err := Listen("tcp", ":0")
	if err != nil {
		panic(err)
	}
	return &httptest.Server{Listener: listener, Config: &http.Server{Handler: h}}
}

// HTTPClient asks servers on this network. It keeps no idle connection, whose goroutines would outlive the test.
func HTTPClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: Dial, DisableKeepAlives: true}}
}

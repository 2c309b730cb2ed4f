package capacity

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestLingeringRequestsGetAQuarterAlsoOnOneConnection(t *testing.T) {
	for _, limits := range []Limits{{Connections: 12, Bytes: 1 << 30}, {Connections: 1000, Bytes: 14 * requestBytes}} {
		p := New("web", limits)
		c := &conn{pool: p, requests: map[*Request]bool{}}
		c.between.conn = c
		p.add(c)
		begin := func(lingers bool) *Request {
			t.Helper()
			held, _ := p.begin(c, httptest.NewRequest(http.MethodGet, "/", nil))
			if !held.Admit(Known) || !held.Work() || held.Linger() != lingers {
				t.Fatalf("%+v: a request has no room to work, or Linger is not %v", limits, lingers)
			}
			return held
		}
		first := begin(true)
		begin(true)
		begin(true)
		begin(false).end()
		first.Await(0)
		first.end()
		begin(true)
		begin(false)
		p.forget(c)
		if p.lingering != (Limits{}) {
			t.Errorf("%+v: %+v linger after the end of their connection", limits, p.lingering)
		}
	}
}

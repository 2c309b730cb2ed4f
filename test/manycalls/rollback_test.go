package manycalls

import (
	"net/http"
	"testing"
	"time"
)

// Servers are rolled back to plain StateFun and upgraded again, all at once and one by one, while inputs wait.
func TestADrainGoesOnWhileServersAreReplaced(t *testing.T) {
	const ids = 3000
	shared, plain := counter(t, nil), plainCounter(t)
	f := newFleet(t)
	l := open(t, f.url())
	stages := []struct {
		name  string
		kinds []http.Handler
	}{
		{"new", []http.Handler{shared}},
		{"rolled back", []http.Handler{plain}},
		{"new again", []http.Handler{shared}},
		{"of both kinds", []http.Handler{shared, plain}},
		{"rolled back again", []http.Handler{plain}},
	}
	for i, s := range stages {
		before, began := l.metric("statefun_invoker_bundles_total"), time.Now()
		f.become(s.kinds...)
		l.send(ids, 1, nil)
		l.out.AwaitRecords(t, ids*i+ids/2) // the next servers come while the other half waits
		got, answered := f.bundles(), l.metric("statefun_invoker_bundles_total")-before
		t.Logf("%s: %v; requests with many calls: each server got %v, %v were answered", s.name, time.Since(began).Round(time.Millisecond), got, answered)
		if len(s.kinds) == 1 && s.kinds[0] == shared && answered == 0 {
			t.Errorf("%s: no calls share requests", s.name)
		}
		if refused := got[len(got)-1]; s.kinds[len(got)-1] == plain && refused > 50 {
			t.Errorf("%s: %d requests with many calls went to a server that refuses them", s.name, refused)
		}
	}
	l.counted(ids, len(stages))
}

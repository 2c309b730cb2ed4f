package httpin

import (
	"testing"
	"time"
)

func TestAClientThatIsHeldForARefusalNeverGets202(t *testing.T) {
	for status, then := range map[int]func(*fake, message){
		200: func(w *fake, m message) { w.do(func() { echo(w, m); w.commit() }) },
		504: func(*fake, message) { time.Sleep(commitTime) },
	} {
		inBubble(t, func(t *testing.T, _ *application, w *fake) {
			var got message
			w.function = func(w *fake, m message) {
				got = m
				if !w.HoldForRefusal(*m.caller) {
					t.Error("the client counts as gone before it has an answer")
				}
			}
			w.do(func() { w.held = true })
			c := w.request("POST", pay, `1`, "Prefer", "respond-async")
			c.waits()
			w.do(w.commit)
			c.waits()
			then(w, got)
			c.gets(status, "")
		})
	}
}

package stored

import (
	"net/http"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

var httpStories = []story{
	{ // A request that a service has not answered, and one that waits behind it.
		since: withHTTP,
		rows:  rows{task.RowHTTPRequest: ""},
		store: func(a *application) {
			a.send("commands", "request", "pay request", "pay behind", "say asked")
			a.expect("request", "asked")
			a.noteKey("request")
		},
		goOn: func(a *application) { a.expect("request", "paid 201", "paid 201"); a.checkKey("request") },
	},
	{ // A request of Python, with a value as its tag.
		since: withHTTP,
		store: func(a *application) { a.send("py-commands", "py-request", "pay"); a.noteKey("py-request") },
		goOn:  func(a *application) { a.expect("py-request", "paid 201, equal"); a.checkKey("py-request") },
	},
	{ // A web client repeats a request that was answered.
		since: withHTTP,
		rows:  rows{task.RowWebEnded: ""},
		store: func(a *application) { a.post("first", "ask", http.StatusOK, "visit 1") },
		goOn: func(a *application) {
			a.post("first", "ask", http.StatusOK, "visit 1")
			a.post("second", "ask", http.StatusOK, "visit 2")
		},
	},
	{ // The answer to a web client is a delayed message.
		since: withHTTP,
		rows:  rows{task.RowWebDelayedAnswer: "at last"},
		store: func(a *application) { a.post("delayed", "later at last", http.StatusAccepted, "") },
		goOn:  func(a *application) { a.post("delayed", "later at last", http.StatusOK, "at last") },
	},
	{ // A web client repeats a request that was still open.
		since: withHTTP,
		rows:  rows{task.RowWebOpen: ""},
		store: func(a *application) { a.post("open", "pay web", http.StatusAccepted, ""); a.noteKey("web") },
		goOn:  func(a *application) { a.post("open", "pay web", http.StatusOK, "paid 201"); a.checkKey("web") },
	},
}

// post is a web client. If it wants the status 202, it does not wait for the answer.
func (a *application) post(key, command string, wantStatus int, want string) {
	a.t.Helper()
	header := http.Header{"Idempotency-Key": {key}, "Content-Type": {"application/vnd.plain/Command"}}
	if wantStatus == http.StatusAccepted {
		header.Set("Prefer", "respond-async")
	}
	status, answer := a.ask(http.MethodPost, "/http/plain/script/web", command, header)
	if status != wantStatus || want != "" && answer != want {
		a.t.Errorf("the web client's request %s gets %d %q, want %d %q", key, status, answer, wantStatus, want)
	}
}

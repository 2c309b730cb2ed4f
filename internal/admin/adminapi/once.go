package adminapi

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// FormHeader is on a change that a form of the console asks for. It has FormKey, and makes the change count once.
const FormHeader = "Statefun-Form"

const (
	// keptAnswers is how many answers a Once remembers.
	keptAnswers = 1000

	// longestFormKey bounds what the audit keeps of a form.
	longestFormKey = 64
)

// FormKey identifies a form by when it was shown, and by what it has sent, which includes something random.
func FormKey(shown time.Time, sent string) string {
	sum := sha256.Sum256([]byte(sent))
	return fmt.Sprintf("%d-%x", shown.Unix(), sum[:16])
}

// Once gives a request that is sent again the answer of the first one. Any goroutine may use it, and its zero value is ready.
type Once struct {
	mu      sync.Mutex
	answers map[[sha256.Size]byte]*keptAnswer
	order   [][sha256.Size]byte // of the answers that are kept, the oldest first
}

// Answer is an http.ResponseWriter that keeps what is written.
type Answer struct {
	Status int
	Body   []byte
	header http.Header
}

// NewAnswer returns one to which nothing was written yet.
func NewAnswer() *Answer { return &Answer{Status: http.StatusOK, header: http.Header{}} }

// Header implements http.ResponseWriter.
func (a *Answer) Header() http.Header { return a.header }

// WriteHeader implements http.ResponseWriter.
func (a *Answer) WriteHeader(status int) { a.Status = status }

// Write implements http.ResponseWriter.
func (a *Answer) Write(b []byte) (int, error) {
	a.Body = append(a.Body, b...)
	return len(b), nil
}

// Send writes the answer to its reader.
func (a *Answer) Send(w http.ResponseWriter) {
	maps.Copy(w.Header(), a.header)
	w.WriteHeader(a.Status)
	_, _ = w.Write(a.Body) // the reader has gone: nobody to tell
}

// keptAnswer may be read by others once it is complete.
type keptAnswer struct {
	*Answer
	complete chan struct{}
}

// Answer lets serve answer, unless a request with this key is under way, or has got an answer whose status is final. The caller may change
// the header of the result.
func (o *Once) Answer(key string, isFinal func(status int) bool, serve func(http.ResponseWriter)) (_ *Answer, isFirst bool) {
	id := sha256.Sum256([]byte(key))
	a, isFirst := o.find(id)
	if isFirst {
		o.fill(id, a, isFinal, serve)
	}
	<-a.complete
	return &Answer{a.Status, a.Body, a.header.Clone()}, isFirst
}

func (o *Once) find(id [sha256.Size]byte) (a *keptAnswer, isNew bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if a := o.answers[id]; a != nil {
		return a, false
	}
	if o.answers == nil {
		o.answers = map[[sha256.Size]byte]*keptAnswer{}
	}
	o.answers[id] = &keptAnswer{NewAnswer(), make(chan struct{})}
	return o.answers[id], true
}

// fill completes the answer also after a panic, when the outcome is unknown.
func (o *Once) fill(id [sha256.Size]byte, a *keptAnswer, isFinal func(int) bool, serve func(http.ResponseWriter)) {
	returned := false
	defer func() {
		if !returned {
			a.Status = http.StatusGatewayTimeout
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		if isFinal(a.Status) {
			o.order = append(o.order, id)
		} else {
			delete(o.answers, id)
		}
		if len(o.order) > keptAnswers {
			delete(o.answers, o.order[0])
			o.order = o.order[1:]
		}
		close(a.complete)
	}()
	serve(a)
	returned = true
}

// serveAPI lets api answer a request. The change of a form is made once, although the form may come through several workers: they all forward it
// to the owner.
func (o *Once) serveAPI(api http.Handler, w http.ResponseWriter, r *http.Request) {
	form := r.Header.Get(FormHeader)
	if form == "" || !isChange(r.Method) {
		api.ServeHTTP(w, r)
		return
	}
	from := senderOf(r.Context())
	key := fmt.Sprintf("%q %s %q %s %s", from.Name, from.Role, form, r.Method, r.URL.RequestURI())
	mayBeMade := func(status int) bool {
		return status < http.StatusMultipleChoices || status == http.StatusGatewayTimeout
	}
	a, _ := o.Answer(key, mayBeMade, func(w http.ResponseWriter) { api.ServeHTTP(w, r) })
	a.Send(w)
}

// formOf returns the form that has sent a request, if one has. The answers in memory end with their worker, and a browser sends a form again
// just when the worker has died before its answer. So the owner of an address looks for the form in the audit too.
func formOf(ctx context.Context) (control.Form, error) {
	key := senderOf(ctx).request.Header.Get(FormHeader)
	if key == "" {
		return control.Form{}, nil
	}
	seconds, _, _ := strings.Cut(key, "-")
	shown, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil || len(key) > longestFormKey {
		return control.Form{}, huma.Error422UnprocessableEntity("the header " + FormHeader + " is for the console")
	}
	return control.Form{Key: key, Shown: time.Unix(shown, 0)}, nil
}

package adminapi

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// FormHeader is on a change that a form of the console asks for. It has FormKey, and makes the change count once.
const FormHeader = "Statefun-Form"

const (
	// keptAnswers is how many answers a Once remembers.
	keptAnswers = 1000

	// clockMargin is how far the clock of the worker that has shown a form may be ahead of this one's.
	clockMargin = 10 * time.Minute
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

// keptAnswer is an http.ResponseWriter. Others may read it once it is complete.
type keptAnswer struct {
	complete chan struct{}
	header   http.Header
	status   int
	body     bytes.Buffer
}

func (a *keptAnswer) Header() http.Header         { return a.header }
func (a *keptAnswer) Write(b []byte) (int, error) { return a.body.Write(b) }
func (a *keptAnswer) WriteHeader(status int)      { a.status = status }

// Serve lets serve answer, unless a request with this key is under way, or has got an answer whose status is final.
func (o *Once) Serve(w http.ResponseWriter, key string, isFinal func(status int) bool, serve func(http.ResponseWriter)) {
	id := sha256.Sum256([]byte(key))
	a, isFirst := o.find(id)
	if isFirst {
		o.fill(id, a, isFinal, serve)
	}
	<-a.complete
	maps.Copy(w.Header(), a.header.Clone())
	w.WriteHeader(a.status)
	_, _ = w.Write(a.body.Bytes()) // the reader has gone: nobody to tell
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
	o.answers[id] = &keptAnswer{complete: make(chan struct{}), header: http.Header{}, status: http.StatusOK}
	return o.answers[id], true
}

// fill completes the answer also after a panic, when the outcome is unknown.
func (o *Once) fill(id [sha256.Size]byte, a *keptAnswer, isFinal func(int) bool, serve func(http.ResponseWriter)) {
	returned := false
	defer func() {
		if !returned {
			a.status = http.StatusGatewayTimeout
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		if isFinal(a.status) {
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
	o.Serve(w, key, mayBeMade, func(w http.ResponseWriter) { api.ServeHTTP(w, r) })
}

// sentBefore finds the message of a form in the audit, which is written in the transaction of the message. The answers in memory end with
// their worker, and a browser sends a form again just when the worker has died before its answer. It returns nil if there is none.
func sentBefore(ctx context.Context, audit control.Audit, form string) (*control.AuditEntry, error) {
	seconds, _, _ := strings.Cut(form, "-")
	shown, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("%w: the header %s is for the console", control.ErrInvalid, FormHeader)
	}
	ctx, cancel := context.WithTimeout(ctx, readBackTime)
	defer cancel()
	q := control.AuditQuery{From: time.Unix(shown, 0).Add(-clockMargin), Function: addressOf(ctx).Type, Limit: addressPage, Settled: true}
	for {
		q.Until = time.Now().Add(searchTime)
		page, err := audit.Audit(ctx, q)
		if err != nil {
			return nil, fmt.Errorf("%w, because the audit does not tell whether this form was sent before: %w", control.ErrNotWritten, err)
		}
		for i := range page.Changes {
			if page.Changes[i].Form == form {
				return &page.Changes[i], nil
			}
		}
		if page.Next == nil {
			return nil, nil
		}
		q.After, q.Settled = page.Next, false
	}
}

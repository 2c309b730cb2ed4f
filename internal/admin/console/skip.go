package console

import (
	"net/http"
	"net/url"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

const (
	// aloneTime is how long a skip waits for its message to fail in a call of its own, and alonePause how often it looks.
	aloneTime, alonePause = 30 * time.Second, 100 * time.Millisecond

	skipIfItFails = "the failing call has several messages, so they are called one by one. " +
		"If the first one fails alone, it is moved to the dead-letter topic"
)

// skip skips the message that the user has seen. The worker refuses that while a call with several messages fails, and then calls them
// one by one. So the console waits for that, and skips again.
func skip(r *request, form url.Values) error {
	c := ofAddress(http.MethodPost, "skip")(form)
	what, err := r.dryRun(c)
	if r.failsAmongOthers(form, err) {
		what, err = skipIfItFails, nil
	}
	if err != nil {
		return r.leadBack(form, err)
	}
	if !form.Has("sure") { // Its ETag says which message is confirmed.
		return r.ask(form, what)
	}
	before, err := r.addressOf(form)
	if err != nil {
		return r.leadBack(form, err)
	}
	var done changed
	isDivided := form.Get("sure") == digest(skipIfItFails) && what != skipIfItFails // since the user was asked
	if isDivided {
		before.Failure = nil
	} else {
		err = r.do(c, &done)
	}
	if isDivided || r.failsAmongOthers(form, err) {
		if why := r.awaitOwnFailure(form, before.Failure); why != "" {
			return r.leadTo(ownPath(form.Get("back")), problemCookie, "Nothing was skipped. The messages are called one by one now, and "+why+".")
		}
		err = r.do(c, &done)
	}
	return r.tell(form, &done, err)
}

// failsAmongOthers tells the two conflicts of a skip apart. The other one is that the message is no longer the first.
func (r *request) failsAmongOthers(form url.Values, err error) bool {
	if statusOf(err) != http.StatusConflict {
		return false
	}
	isFirst, err := r.isFirst(form)
	return err == nil && isFirst
}

func (r *request) isFirst(form url.Values) (bool, error) {
	var waiting adminapi.InputList
	path, query := at(form.Get("function"), form.Get("id"), "inputs")
	query.Set("limit", "1")
	err := r.get(path, query, &waiting)
	return len(waiting.Inputs) > 0 && waiting.Inputs[0].ETag == form.Get("match"), err
}

func (r *request) addressOf(form url.Values) (a control.Address, err error) {
	path, query := at(form.Get("function"), form.Get("id"))
	err = r.get(path, query, &a)
	return a, err
}

// awaitOwnFailure waits until the first message has failed alone, or says why it has not. A skip during its first attempt would end a message
// that may be good. It compares only times of the owner's clock.
func (r *request) awaitOwnFailure(form url.Values, before *control.Failure) (whyNot string) {
	for end := time.Now().Add(aloneTime); time.Now().Before(end); backoff.Sleep(r.http.Context(), alonePause) {
		a, err := r.addressOf(form)
		isFirst, unread := r.isFirst(form)
		switch {
		case err != nil || unread != nil: // It may answer in a moment.
		case !isFirst:
			return "that message has left the queue. If the address still fails, skip the one that is first now"
		case a.Status == control.StatusPaused:
			return "the address is paused. Resume it, and skip the one that fails"
		case a.Failure == nil:
		case a.CallBegan != nil && !a.Failure.Last.After(*a.CallBegan):
		case before == nil || a.Failure.Last.After(before.Last):
			return ""
		}
	}
	return "the first one has not failed yet. Skip it when it does"
}

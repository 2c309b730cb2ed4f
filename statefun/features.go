package statefun

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// Forget deletes all states of the instance, also those that the function no longer declares, and
// cancels the delayed messages that the instance has sent to itself. From here on it is like a new
// instance: what the function sets or sends afterwards is kept. A delayed message that is due
// already may still arrive. With a runtime that lacks the feature forget, the call has no effect.
func (ctx *Context) Forget() {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	if err := ctx.open(); err != nil {
		ctx.fail(fmt.Errorf("forget the instance: %w", err))
		return
	}
	w := ctx.call.work
	w.need(protocol.FeatureForget)
	w.answer.Delayed = append(w.answer.Delayed, protocol.DelayedMessage{Cancel: true, Forget: true})
	for i := range w.cells { // Each deletion is also a mutation, by which recorded calls tell what the state has become.
		c := &w.cells[i]
		c.value, c.entries, c.present, c.changed = nil, nil, false, c.changed || c.present
	}
}

// need notes that the answer uses a feature.
func (e *effects) need(feature string) {
	if !slices.Contains(e.needs, feature) {
		e.needs = append(e.needs, feature)
	}
}

var errNotOffered = errors.New("upgrade the worker, and let proxies pass on the header " + protocol.FeaturesHeader)

// offerPause is how long an address waits for a worker that has the feature, before its next call.
const offerPause = 5 * time.Second

// offerKey is what a context has the values of the header of features under.
type offerKey struct{}

// withOffer notes the offer of a request, unless it is the usual one, which has all features.
func withOffer(r *http.Request) *http.Request {
	offer := r.Header[protocol.FeaturesHeader]
	if len(offer) == 1 && offer[0] == protocol.Features {
		return r
	}
	return r.WithContext(context.WithValue(r.Context(), offerKey{}, strings.Join(offer, ",")))
}

// checkOffer makes the messages wait if their answer uses a feature that the request has not offered.
func (h *Handler) checkOffer(ctx context.Context, w *work) error {
	for _, feature := range w.needs {
		offer, noted := ctx.Value(offerKey{}).(string)
		if !noted || slices.ContainsFunc(strings.Split(offer, ","), func(one string) bool { return strings.TrimSpace(one) == feature }) {
			continue
		}
		return h.notOffered(ctx, w, feature)
	}
	return nil
}

// notOffered returns the error with which messages wait for a feature, and logs it once a minute.
func (h *Handler) notOffered(ctx context.Context, w *work, feature string) error {
	err := fmt.Errorf("the worker does not offer the feature %s: %w", feature, errNotOffered)
	if minute := h.now().Unix()/60 + 1; h.warnedOfOffer.Swap(minute) != minute {
		h.logger().WarnContext(ctx, "messages wait for a newer worker", "function", w.target.Type.String(), "error", err)
	}
	return &BusyError{After: offerPause, Err: err}
}

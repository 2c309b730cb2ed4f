package worker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// hindrances are what keeps the worker from its work, for operators.
func (w *runningWorker) hindrances() (list []control.Hindrance) {
	if why, since := w.hindered(); why != "" && !w.end.stopping() {
		list = append(list, control.Hindrance{
			Kind: control.HindranceNotReady, What: "worker " + w.self.Name + " is not ready", Why: why, Since: timeOrNil(since),
			Advice: "Remove the cause; the worker continues by itself",
		})
	}
	list = append(list, w.recorder.Hindrances(w.self.Name)...)
	return slices.Concat(list, w.retries.hindrances(w.self.Name, w.now), w.hidden.hindrances(w.now), w.troubledCanaries(), w.mostlyInvalid(),
		w.skipping(), w.failures.progress.hindrances(w.now), w.slowCalls(), w.waits.hindrances(), w.web.Hindrances(w.self.Name))
}

// skipping tells of the topics of which a partition drops every record. Nothing waits then, and there are no dead letters.
func (w *runningWorker) skipping() (list []control.Hindrance) {
	topics := map[string]bool{}
	for f := range w.readers.Feeds() {
		if f.SkipsAll(w.now) {
			topics[f.Source.Topic] = true
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		list = append(list, control.Hindrance{
			Kind: control.HindranceSkipping, What: fmt.Sprintf("the latest records in a partition of topic %s were all invalid, and are skipped", topic),
			Advice: "Correct the producer, or keyFormat and valueFormat; the worker logs the error as \"invalid record\". " +
				"To keep such records, set invalidRecordHandling: dead-letter",
		})
	}
	return list
}

// usualTimeout is the default time-out of a call. A module with a longer one expects slow calls.
var usualTimeout = module.DefaultTransport(module.TransportAsync).Call

// slowCalls tells of the functions that leave a call unanswered for half of its time-out, or have stopped answering.
func (w *runningWorker) slowCalls() (list []control.Hindrance) {
	told := map[protocol.TypeName]bool{}
	for call := range w.dispatcher.Calls() { // the oldest first
		fn, started, timeout := call.Target.Type, call.Started, call.Endpoint().Spec().Transport.Call
		late := w.now.Sub(started) >= max(control.LongWait, timeout/2)
		silent := timeout <= usualTimeout && w.failures.progress.isSilent(fn, started, w.now)
		if told[fn] || !late && !silent {
			continue
		}
		if _, failing := w.book.Of(call.Target); failing { // the status tells of its address
			continue
		}
		told[fn] = true
		list = append(list, control.Hindrance{
			Kind: control.HindranceSlowCall, What: fmt.Sprintf("a call of %s has no answer yet", fn), Since: &started,
			Advice: "See in the function's log what it waits for; if its calls need so long, raise the endpoint's call time-out",
		})
	}
	return list
}

// hindrances tells of the waits that last, if something is wrong with them.
func (b *waitBook) hindrances() (list []control.Hindrance) {
	for key, one := range b.of {
		if b.now.Sub(one.since) < control.LongWait || !b.isProblem(key, one) {
			continue
		}
		since, text := one.since, waitTexts[key.why]
		what := fmt.Sprintf("addresses of %s wait to be called (%s)", key.what, key.why)
		if key.topic {
			what = fmt.Sprintf("reading of topic %s is paused (%s)", key.what, key.why)
		}
		help := cmp.Or(text.help, "see the worker's log")
		list = append(list, control.Hindrance{Kind: control.HindranceLimit, What: what, Why: text.why, Since: &since, Advice: strings.ToUpper(help[:1]) + help[1:]})
	}
	slices.SortFunc(list, func(a, b control.Hindrance) int { return strings.Compare(a.What, b.What) })
	return list
}

// isProblem reports whether a wait that lasts is a problem of its own.
func (b *waitBook) isProblem(key waitKey, one *wait) (wrong bool) {
	switch {
	case key.topic:
		_, wrong = b.blameForTopic(one.source, key.why)
	case key.why == dispatch.CircuitOpen.String(), key.why == dispatch.Paused.String(): // the status tells of the endpoint, or of the function
	case key.why == dispatch.Throttled.String():
		wrong = key.endpoint.Refused() > 0
	case key.why == dispatch.RequestsWait.String():
		wrong = true
	default:
		_, wrong = b.blameForEndpoint(key.endpoint)
	}
	return wrong
}

// hindered is what keeps the worker from its work and does not end by itself, in the words of readiness. Empty: nothing does.
func (w *runningWorker) hindered() (why string, since time.Time) {
	switch {
	case w.standstill.why != "":
		since = w.standstill.since
		if since.IsZero() {
			since = w.standstill.waiting
		}
		return w.standstill.why, since
	case w.owned.away != nil:
		return awayText(w.owned.away, "the brokers cannot be reached") + ": " + w.owned.away.Error(), since
	}
	return cmp.Or(w.separates.away(), w.schemaTrouble), since
}

// hindrances tells of each transaction once, whatever it hides of a topic.
func (h *hidden) hindrances(now time.Time) (list []control.Hindrance) {
	byPartition := func(a, b module.TopicPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}
	told := map[string]bool{}
	for _, tp := range slices.SortedFunc(maps.Keys(h.stands), byPartition) {
		b := h.of(tp, now)
		if b == nil {
			continue
		}
		what := fmt.Sprintf("records of topic %s cannot be read, because %s has a transaction open", tp.Topic, producerText(b))
		if told[what] {
			continue
		}
		told[what] = true
		advice := "If the producer has died, start it again, which aborts the transaction"
		if !b.Until.IsZero() {
			advice += fmt.Sprintf("; Kafka does so by itself soon after %s", b.Until.UTC().Format(time.RFC3339))
		}
		list = append(list, control.Hindrance{
			Kind: control.HindranceOpenTransaction, What: what, Why: fmt.Sprintf("in partition %d it began at offset %d", tp.Partition, b.From),
			Since: timeOrNil(b.Began), Until: timeOrNil(b.Until), Advice: advice,
		})
	}
	return list
}

func producerText(b *cluster.Blocking) string {
	switch {
	case b.ID != "":
		return fmt.Sprintf("the producer with the transactional id %q", b.ID)
	case b.Producer >= 0:
		return fmt.Sprintf("the producer with the id %d, whose transactional id this worker may not see,", b.Producer)
	}
	return "a producer, which the brokers do not name,"
}

// timeOrNil is nil for a time that is not known.
func timeOrNil(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

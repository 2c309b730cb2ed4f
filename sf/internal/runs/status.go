package runs

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// A status is the value of wire.StatusType.
type status struct {
	State   string          `json:"state,omitzero"`
	Waits   []string        `json:"waits,omitempty"`
	Since   time.Time       `json:"since,omitzero"`
	Steps   int             `json:"steps,omitzero"`
	Signals int             `json:"signals,omitzero"`
	Shown   json.RawMessage `json:"shown,omitzero"`
	Version string          `json:"version,omitzero"`
	Reason  string          `json:"reason,omitzero"`
}

// mostWaits is how many steps a status names.
const mostWaits = 5

func (o *Op) waitsForResult() bool { return o != nil && o.err == nil && o.isOpen() }

func (l *lookup) status(signals int) status {
	r := l.run
	s := status{
		State: wire.Running, Since: time.UnixMilli(r.now).UTC(), Steps: len(r.j.Steps), Signals: signals, Shown: r.shownJSON(),
		Version: strconv.Itoa(r.j.version()),
	}
	later := l.openLater()
	count := later.Len()
	for _, o := range r.waits {
		if !o.waitsForResult() {
			continue
		}
		count++
		if len(s.Waits) < mostWaits {
			s.Waits = append(s.Waits, o.Name)
		}
	}
	for place := later.Front(); place != nil && len(s.Waits) < mostWaits; place = place.Next() {
		s.Waits = append(s.Waits, place.Value.(*Op).Name)
	}
	if more := count - len(s.Waits); more > 0 {
		s.Waits = append(s.Waits, fmt.Sprintf("and %d more", more))
	}
	if r.cancels > 0 {
		s.Reason = "it was cancelled, and has not ended yet"
	}
	return s
}

// shownJSON does not fail, because a value that cannot be shown must not hold up the run.
func (r *run) shownJSON() []byte {
	if r.shown == nil {
		return nil
	}
	shown, err := json.Marshal(r.shown)
	if err != nil || len(shown) > wire.MessageBytes {
		return encode(fmt.Sprintf("the value of Show is no JSON of up to %d bytes", wire.MessageBytes))
	}
	return shown
}

// statusNow needs no replay, so a run that fits no code can still be asked.
func (a *address) statusNow() ([]byte, error) {
	switch last, err := a.lastEnd(); {
	case err != nil:
		return nil, err
	case last != nil:
		return wire.StatusOfEnd(encode(last))
	case a.j == nil:
		return encode(status{State: "unknown", Signals: a.box.count()}), nil
	case a.run == nil:
		return a.status, nil
	}
	return encode(a.lookup().status(a.box.count())), nil
}

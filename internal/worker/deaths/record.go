package deaths

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

const (
	// killsToFail is how many kills prove the fault of a suspect.
	killsToFail = 3

	// firstWindow is how soon a death must follow the beginning of a call to be its kill. The window
	// grows for code that has taken longer to kill, up to longestWindow.
	firstWindow   = 250 * time.Millisecond
	longestWindow = time.Minute

	// A suspect with a kill waits between shortestWait and longestWait windows. Each death meanwhile
	// shows that the worker dies without it, and doubles the shortest of all waits, mostMisses times.
	shortestWait, longestWait = 8, 40
	mostMisses                = 2

	// A verdict ends by itself, because the cause may lie outside the program, as when it exits while its
	// database is down. Each further trial may cost a death, so each verdict lasts four times as long.
	firstVerdict, longestVerdict = 15 * time.Minute, 24 * time.Hour

	// inARow is the longest time between two deaths that are counted together.
	inARow = 10 * time.Minute
	// mostPrograms bounds the programs that a note remembers.
	mostPrograms = 4

	rowType = "statefun-kafka.v1/deaths"
)

// A record is the row of a partition.
type record struct {
	Owner  string           `json:"owner,omitempty"` // a process; empty: the last one has ended cleanly
	Deaths int              `json:"deaths,omitempty"`
	Died   time.Time        `json:"died,omitzero"`   // when the last death was noticed
	Notes  map[uint64]*note `json:"notes,omitempty"` // by Work.key
}

// A note is about the calls of an address, the attempts of one step of a run, or one value for a sink.
type note struct {
	Messages int           `json:"messages"`         // that are not cleared yet
	Open     bool          `json:"open,omitempty"`   // the code may be running, and a death counts for it
	Window   time.Duration `json:"window,omitempty"` // 0: it is no suspect
	Lived    time.Duration `json:"lived,omitempty"`  // how long it has run at least, once its window is over

	Message  uint64    `json:"message,omitempty"` // the digest of the message that has the kills
	Kills    int       `json:"kills,omitempty"`
	Killed   time.Time `json:"killed,omitzero"` // when the last kill was noticed
	Misses   int       `json:"misses,omitempty"`
	Programs []string  `json:"programs,omitempty"` // in which it has had a trial after its first kill

	Verdict  time.Duration `json:"verdict,omitempty"`  // how long the next one lasts; 0: firstVerdict
	IsUrged  bool          `json:"urged,omitempty"`    // see urge
	Function string        `json:"function,omitempty"` // the workflow or the sink; empty for calls
	Epoch    string        `json:"epoch,omitempty"`    // see Work.Epoch

	work  *Work     // that has opened it
	asked time.Time // when its work came last
	due   time.Time // when a suspect with a kill may have its trial
}

func (n *note) isSuspect() bool { return n != nil && n.Window > 0 }

// urge gives a suspect with a kill its next trial at once. Whoever has asked for it knows that moment,
// and may well restart the worker next. So the trial can clear the suspect, but adds no kill.
func (n *note) urge() { n.IsUrged = n.Kills > 0 }

// review gives a suspect another trial if its verdict has ended, or was about other programs.
func (n *note) review(now time.Time, program string) {
	lasts := max(n.Verdict, firstVerdict)
	if now.Sub(n.Killed) > lasts {
		n.Kills, n.Verdict = killsToFail-1, min(4*lasts, longestVerdict)
	} else if !slices.Contains(n.Programs, program) {
		n.Kills = killsToFail - 1
	}
}

// died draws the conclusions from the death of the record's owner.
func (r *record) died(now time.Time) {
	if now.Sub(r.Died) > inARow {
		r.Deaths = 0
	}
	r.Deaths, r.Died = r.Deaths+1, now
	for _, n := range r.Notes {
		switch {
		case !n.isSuspect():
			n.Window = firstWindow
		case n.Open && n.Lived > 0: // It has run for less than twice as long, so the next window has room to spare.
			n.Window, n.Kills = min(3*n.Lived, longestWindow), 0
		case n.Open && n.IsUrged:
			n.Killed = now
		case n.Open:
			n.Kills, n.Killed = n.Kills+1, now
		case n.Kills > 0:
			n.Misses = min(n.Misses+1, mostMisses)
		}
		n.IsUrged = n.IsUrged && !n.Open
	}
}

// closeNotes keeps only the suspects, and says that none of them runs.
func (r *record) closeNotes() {
	for key, n := range r.Notes {
		n.Open, n.Lived, n.work = false, 0, nil
		if !n.isSuspect() {
			delete(r.Notes, key)
		}
	}
}

// randomWait returns how long a new owner must live before a suspect with a kill is called again.
func (n *note) randomWait() time.Duration {
	unit := max(n.Window, firstWindow<<n.Misses)
	return shortestWait*unit + rand.N((longestWait-shortestWait)*unit)
}

// addProgram keeps the earlier programs too. Otherwise workers with two programs would take turns to die.
func (n *note) addProgram(program string) {
	if !slices.Contains(n.Programs, program) {
		n.Programs = append(n.Programs[max(len(n.Programs)-mostPrograms+1, 0):], program)
	}
}

func readRecord(rows Rows) (record, error) {
	r := record{Notes: map[uint64]*note{}}
	row, err := rows.Get(state.DeathsKey())
	if err != nil || len(row) == 0 {
		return r, err
	}
	value, err := state.ParseValue(row)
	if err == nil {
		err = json.Unmarshal(value.Bytes, &r)
	}
	if err != nil {
		return r, fmt.Errorf("read the row about deaths: %w", err)
	}
	return r, nil
}

// row is nil if the next owner has nothing to learn.
func (r *record) row() []byte {
	if r.Owner == "" && len(r.Notes) == 0 {
		return nil
	}
	text, _ := json.Marshal(r) // It has no type that could fail.
	return state.AppendValue(nil, state.Value{Type: rowType, Bytes: text})
}

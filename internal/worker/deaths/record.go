package deaths

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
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

// A note is about the calls of an address, or about the attempts of one step of a run.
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

	work  *Work     // that has opened it
	asked time.Time // when its work came last
	due   time.Time // when a suspect with a kill may have its trial
}

func (n *note) isSuspect() bool { return n != nil && n.Window > 0 }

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
		case n.Open:
			n.Kills, n.Killed = n.Kills+1, now
		case n.Kills > 0:
			n.Misses = min(n.Misses+1, mostMisses)
		}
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

// Executable identifies the program of this process. Its first call reads the whole file, which only
// a worker does that has a suspect with a kill.
var Executable = sync.OnceValue(func() string {
	path, _ := os.Executable()
	file, err := os.Open(path)
	if err != nil {
		return "unknown"
	}
	defer file.Close()
	digest := sha256.New()
	if _, err := io.Copy(digest, file); err != nil {
		return "unknown"
	}
	return hex.EncodeToString(digest.Sum(nil)[:8])
})

package deaths

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/lifecycle"
)

const (
	// carefulFor is how long calls are noted after a death. Each death in a row adds as much, up to
	// mostCareful, because the killing message may come late among those that are read again.
	carefulFor  = 5 * time.Second
	mostCareful = time.Minute
	// forgetAfter is how long a suspect is kept whose work does not come.
	forgetAfter = time.Hour

	// The status reports reportedDeaths in a row, for reportedFor after the last one.
	reportedDeaths = 3
	reportedFor    = 30 * time.Second
)

// Rows are those of a partition's task.
type Rows interface {
	Get(key []byte) ([]byte, error)
	Put(key, value []byte)
	Touch()
}

// Config is what a Guard works with. All fields must be set.
type Config struct {
	State *lifecycle.State
	Log   *slog.Logger
	// Program identifies the code that runs. If it is nil, the Guard does nothing.
	Program func() string
}

// A Guard decides when code in the worker's process may begin. Only the loop may use its methods,
// unless they say otherwise.
type Guard struct {
	Config
	process    string
	partitions map[int32]*partition
	watches    atomic.Bool

	line
}

// A partition is the Guard's part of one that runs. It outlasts an abort, as its owner does.
type partition struct {
	record
	rows         Rows
	carefulUntil time.Time

	isChanged bool // since the last cut
	isCut     bool // the running transaction has its row
	isClaimed bool // a committed row names this process
}

// New returns a Guard without partitions.
func New(c Config) *Guard {
	return &Guard{Config: c, process: rand.Text(), partitions: map[int32]*partition{}, line: line{open: map[*Work]bool{}}}
}

// Watches reports whether work has to Ask. It is false while all is well. Any goroutine may call it.
func (g *Guard) Watches() bool { return g.watches.Load() }

// Open is told of each new task of a partition, before any work of that task begins.
func (g *Guard) Open(id int32, rows Rows) error {
	if g.Program == nil {
		return nil
	}
	if p := g.partitions[id]; p != nil {
		p.rows = rows
		if p.isChanged && !g.State.Stopping() { // A stop does not try its last commit again.
			rows.Touch()
		}
		return nil
	}
	r, err := readRecord(rows)
	if err != nil {
		return fmt.Errorf("partition %d: %w", id, err)
	}
	p, now := &partition{record: r, rows: rows}, g.State.Now()
	if p.Owner != "" && p.Owner != g.process {
		p.died(now)
		p.carefulUntil = now.Add(min(time.Duration(p.Deaths)*carefulFor, mostCareful))
		g.Log.Info("the last owner of a partition has not ended cleanly, so calls are noted before they are made", "partition", id,
			"deaths_in_a_row", p.Deaths, "suspects", len(p.Notes), "for", p.carefulUntil.Sub(now).String())
	}
	p.closeNotes()
	for _, n := range p.Notes {
		n.asked, n.due = now, now.Add(n.randomWait())
	}
	p.Owner, g.partitions[id] = g.process, p
	p.change()
	g.watches.Store(true)
	return nil
}

func (p *partition) change() {
	p.isChanged = true
	p.rows.Touch()
}

// hasLeft reports whether only the last commit of the partition is to come.
func (p *partition) hasLeft() bool { return p.Owner == "" }

// Leave lets the last commit of a partition say that its owner has not died.
func (g *Guard) Leave(id int32) {
	if p := g.partitions[id]; p != nil {
		p.Owner = ""
		p.closeNotes()
		p.change()
	}
}

// Close forgets a partition that is gone.
func (g *Guard) Close(id int32) {
	if p := g.partitions[id]; p != nil {
		p.Owner = ""
		delete(g.partitions, id)
	}
}

// AwaitsCommit reports whether the next transaction must not wait: work stands still until then, or
// a suspect that has returned could still be blamed.
func (g *Guard) AwaitsCommit() bool {
	if !g.Watches() {
		return false
	}
	for _, p := range g.partitions {
		if p.isChanged {
			return true
		}
	}
	return false
}

// Cut writes the rows that have changed. It must precede the cut of the tasks.
func (g *Guard) Cut() {
	for _, p := range g.partitions {
		if p.isChanged {
			p.rows.Put(state.DeathsKey(), p.row())
			p.isChanged, p.isCut = false, true
		}
	}
	g.committing, g.noted = g.noted, nil
}

// Committed begins the work whose notes the transaction had.
func (g *Guard) Committed() {
	for _, p := range g.partitions {
		p.isClaimed, p.isCut = p.isClaimed || p.isCut, false
	}
	committed := g.committing
	g.committing = nil
	for _, w := range committed {
		g.begin(w)
	}
}

// Aborted moves all that a failed transaction had into the next one. Open or Close follows for each partition.
func (g *Guard) Aborted() {
	for _, p := range g.partitions {
		p.isChanged, p.isCut = p.isChanged || p.isCut, false
	}
	g.committing, g.noted = nil, append(g.committing, g.noted...)
}

// step lets waiting work go on, and returns when the loop must wake for that.
func (g *Guard) step() (again time.Time) {
	now := g.State.Now()
	if !g.Watches() {
		return now.Add(lifecycle.Idle)
	}
	g.noted = slices.DeleteFunc(g.noted, g.turnsAway) // After an abort, no commit may come for them.
	again = g.age(now)
	again = lifecycle.Earlier(again, g.nextTrial(now))
	g.admit()
	watches := len(g.waiting)+len(g.suspects)+len(g.open) > 0
	for _, p := range g.partitions {
		watches = watches || !p.isClaimed || len(p.Notes) > 0 || now.Before(p.carefulUntil)
	}
	g.watches.Store(watches)
	return again
}

// Forget drops the suspects whose work does not come any more, as after an operator has skipped it.
func (g *Guard) Forget() {
	for _, p := range g.partitions {
		for key, n := range p.Notes {
			if !n.Open && g.State.Now().Sub(n.asked) > forgetAfter {
				delete(p.Notes, key)
				p.change()
			}
		}
	}
}

// Retry urges the steps of a workflow, or the values for a sink, that wait because they may have killed
// a worker. It returns their number, and a dry run only counts them. Calls tell of a retry themselves.
func (g *Guard) Retry(fn protocol.TypeName, dryRun bool) (urged int) {
	name := fn.String()
	for _, p := range g.partitions {
		for _, n := range p.Notes {
			if n.Function != name || n.Kills == 0 || n.Open {
				continue
			}
			urged++
			if !dryRun {
				n.urge()
				p.change()
			}
		}
	}
	return urged
}

// Hindrances reports repeated deaths.
func (g *Guard) Hindrances(worker string) []control.Hindrance {
	var ids []int32
	deaths := 0
	for _, id := range slices.Sorted(maps.Keys(g.partitions)) {
		if p := g.partitions[id]; p.Deaths >= reportedDeaths && g.State.Now().Sub(p.Died) < reportedFor {
			ids, deaths = append(ids, id), max(deaths, p.Deaths)
		}
	}
	if ids == nil {
		return nil
	}
	return []control.Hindrance{{
		Kind:   control.HindranceDeaths,
		What:   fmt.Sprintf("%d owners in a row have died before worker %s got the partitions %v", deaths, worker, ids),
		Advice: "Read the end of their logs, and check their memory. If a message or a step kills them, the log names its address, and it soon fails like any other",
	}}
}

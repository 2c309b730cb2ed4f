package statefile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow/notice"
)

// The journal of a workflow's run is several states: a head and its pages. A part of them is of no use, and would damage a run that the address has.
// So an import collects them, and writes all of them in one transaction, or none.

// mostCollected bounds the bytes of the journals that are not complete yet. In an export, the states of an address follow each other.
const mostCollected = 256 << 20

// runJournal is the journal of one run in a file.
type runJournal struct {
	address protocol.Address
	line    int // of its first state
	states  map[string]*Value
	bytes   int
	stored  *notice.Stored
}

// add takes a state, and reports whether the journal is complete.
func (j *runJournal) add(v *Value) bool {
	j.states[v.State] = v
	j.bytes += len(v.Bytes)
	j.stored, _ = notice.Read(func(name string) ([]byte, error) { // which has no errors of its own
		if part := j.states[name]; part != nil {
			return part.Bytes, nil
		}
		return nil, nil
	})
	return j.states[notice.JournalState] != nil && j.stored.Damage == nil
}

// sink is where an import puts what it has read and checked.
type sink interface {
	take(ctx context.Context, v *Value, line int) error
	takeJournal(ctx context.Context, j *runJournal) error
}

// readFile hands the values of a file to a sink, and each journal as a whole.
func (i *importer) readFile(ctx context.Context, from io.Reader, to sink) error {
	open, collected := map[protocol.Address]*runJournal{}, 0
	err := i.readLines(ctx, from, func(ctx context.Context, v *Value, line int) error {
		if !notice.InJournal(v.State, v.Type) || i.check(v) != nil { // The sink refuses a value that does not pass the check.
			return to.take(ctx, v, line)
		}
		j := cmp.Or(open[v.Address], &runJournal{address: v.Address, line: line, states: map[string]*Value{}})
		open[v.Address] = j
		collected += len(v.Bytes)
		if collected > mostCollected {
			return fmt.Errorf("line %d: too many journals of workflows lack some of their states so far: sort the file by function and id, and import it again", line)
		}
		if !j.add(v) {
			return nil
		}
		delete(open, v.Address)
		collected -= j.bytes
		return to.takeJournal(ctx, j)
	})
	for _, j := range slices.SortedFunc(maps.Values(open), func(a, b *runJournal) int { return cmp.Compare(a.line, b.line) }) {
		why := cmp.Or(j.stored.Damage, errors.New("no state journal in the file has this page"))
		i.refuseJournal(j, fmt.Errorf("%w: import the state journal together with all its pages", why))
	}
	return err
}

func (i *importer) refuseJournal(j *runJournal, why error) {
	i.refuse(j.line, fmt.Errorf("the journal of %.100s: %w", j.address, why))
	i.report.Refused += int64(len(j.states) - 1)
}

// takeJournal writes a journal, and the notice by which its run asks again for what it waits for.
func (i *importer) takeJournal(ctx context.Context, j *runJournal) error {
	for _, v := range j.states {
		if err := i.widenFor(ctx, v); err != nil {
			return err
		}
		stored, err := i.stored(ctx, v)
		if err != nil {
			return err
		}
		if misfit := v.checkOver(stored); misfit != nil {
			i.refuseJournal(j, misfit)
			return i.endIfFull(ctx)
		}
	}
	for _, v := range j.states {
		i.write(ctx, v)
	}
	for _, e := range notice.ForChange(j.address, &notice.Stored{}, j.stored) {
		i.putPending(ctx, e)
	}
	return i.endIfFull(ctx)
}

// largestJournal fits into one request to a worker, beside the other states of its run and in base64.
const largestJournal = 2 << 20

// takeJournal sends a journal in one request. The worker tells its run.
func (r *running) takeJournal(ctx context.Context, j *runJournal) error {
	if j.bytes > largestJournal {
		r.refuseJournal(j, fmt.Errorf("it has %d bytes, and workers take %d at once: stop the workers to import it", j.bytes, largestJournal))
		return nil
	}
	for _, v := range j.states {
		if err := r.take(ctx, v, j.line); err != nil { // With one line they also stay together when they are sent again.
			return err
		}
	}
	return nil
}

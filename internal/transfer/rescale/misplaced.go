package rescale

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/statefile"
)

// Somebody may have given the application's topics more partitions, as with kafka-topics.sh --alter. Its rows then lie where the earlier
// number put them. Each names its id or its source, so a repair moves them into a new store, before anything else is done:
//
//	states            where their address belongs now; marks of dead letters too
//	waiting messages  the same, in front of those that came there later
//	read positions    where their source belongs now; of two the one that is further
//
// Releases without the check of the layout have run on such topics. Functions then began again without their state, so an address may have states in
// both places. What it had first is kept, because it has the whole history up to then; what began again goes into a file.

// A misplacedError reports a row that lies in another partition than it belongs to.
type misplacedError struct {
	kind        byte
	lies, owner int32
}

// Error describes the row, for a topic in which no row may be misplaced.
func (e *misplacedError) Error() string {
	return fmt.Sprintf("a row of kind %q lies in partition %d and belongs to %d: the topic's partitions were changed by hand", e.kind, e.lies, e.owner)
}

// Duplicates counts the states that addresses had in two partitions.
type Duplicates struct {
	// Addresses have the states that they had before the partitions were added.
	Addresses int64 `json:"addresses"`
	// States are those that are not kept, where each entry of a map counts. They are in File, which state import reads, and in the old topics.
	States int64  `json:"states"`
	File   string `json:"file,omitempty"`
}

// repairMisplaced replaces the store of a source by one in which all rows are where they belong.
func (j *job) repairMisplaced(ctx context.Context, s *source) error {
	store, err := j.OpenStore("right")
	if err != nil {
		return err
	}
	j.Meter.Phase("put in place what lies in partitions of an earlier number", 0)
	defer j.Meter.Say()
	r := &repair{ctx: ctx, job: j, from: s, store: store, rows: map[int32][]state.Row{}, n: s.partitions, topics: newTally(s.partitions, 0)}
	r.mover = newMover(r.n, r.put)
	err = r.run()
	if r.file != nil {
		err = errors.Join(err, r.file.Close())
	}
	if err != nil {
		return err
	}
	s.store = store
	j.report.Misplaced = r.misplaced
	if r.duplicates.States > 0 {
		j.report.Duplicates = &r.duplicates
	}
	return nil
}

// A repair holds the state of one call of repairMisplaced.
type repair struct {
	*job
	ctx       context.Context
	from      *source
	store     *state.Store
	n         int32
	visiting  int32  // the partition that is being read
	topics    *tally // collects the ingress topics that the partitions have begun to read
	mover     *mover
	misplaced int64

	rows  map[int32][]state.Row // to be put into the store
	bytes int

	duplicates Duplicates
	file       io.WriteCloser
}

func (r *repair) run() error {
	ascending := make([]int32, r.n)
	for p := range ascending {
		ascending[p] = int32(p)
	}
	// What waits in a wrong place has waited for longest.
	if err := r.visit(ascending, true, func(c *carried) bool { return !isState(c.kind) && c.kind != state.KindProgress }, r.mover.move); err != nil {
		return err
	}
	if err := r.visit(ascending, false, func(*carried) bool { return true }, r.mover.move); err != nil {
		return err
	}
	if err := r.ingresses(); err != nil {
		return err
	}
	// An address may have states in several wrong places. The first number of partitions was the smallest, so its place comes last.
	descending := slices.Clone(ascending)
	slices.Reverse(descending)
	var last protocol.Address
	place := int32(-1)
	err := r.visit(descending, true, func(c *carried) bool { return isState(c.kind) || c.kind == state.KindProgress }, func(c *carried) error {
		switch c.kind {
		case state.KindProgress:
			return r.progress(c)
		case state.KindValue:
			a, _, err := state.ParseValueKey(c.row.Key)
			if err != nil {
				return err
			}
			if state.IsEntryKey(c.row.Key) { // its generation keeps it apart from a map that began again
				return r.mover.move(c)
			}
			if task.IsReserved(a.Type) {
				return r.mark(c)
			}
			if a != last || r.visiting != place {
				last, place = a, r.visiting
				if err := r.setAside(a, c.owner(r.n)); err != nil {
					return err
				}
			}
		}
		return r.mover.move(c)
	})
	if err != nil {
		return err
	}
	return r.flush()
}

func isState(kind byte) bool { return kind == state.KindValue || kind == state.KindExpiry }

// visit walks through partitions, and passes the wanted rows to take: the misplaced rows if wrong is set, else the other rows.
func (r *repair) visit(partitions []int32, wrong bool, wants func(*carried) bool, take func(*carried) error) error {
	for _, p := range partitions {
		r.visiting = p
		w := &walker{store: r.from.store, partition: p, mailbox: r.from.mailbox, everywhere: r.from.everywhere, visit: func(c *carried) error {
			switch {
			case c.kind == state.KindIngress && !wrong:
				return r.topics.takeIngress(p, c, 0)
			case c.kind == state.KindIngress, (c.owner(r.n) != p) != wrong, !wants(c):
				return nil
			case wrong:
				r.misplaced++
			}
			r.Meter.Add(1)
			return take(c)
		}}
		if err := w.walk(); err != nil {
			return err
		}
		if err := r.ctx.Err(); err != nil {
			return context.Cause(r.ctx)
		}
	}
	return nil
}

// ingresses lets all partitions know of the topics that some have begun to read.
func (r *repair) ingresses() error {
	for _, topic := range r.topics.ingress {
		if err := r.mover.move(&carried{kind: state.KindIngress, row: topic.row}); err != nil {
			return err
		}
	}
	return nil
}

// progress keeps the position that is further. The later owner of a source went on where the group's offset was.
func (r *repair) progress(c *carried) error {
	if err := r.flush(); err != nil {
		return err
	}
	value, err := r.store.Get(c.owner(r.n), c.row.Key)
	if err != nil {
		return err
	}
	if value == nil {
		return r.mover.move(c)
	}
	later, err := state.ParseProgress(value)
	if err != nil {
		return err
	}
	earlier, err := state.ParseProgress(c.row.Value)
	if err != nil || earlier.Position <= later.Position {
		return err
	}
	return r.mover.move(c)
}

// mark keeps a mark of an operator, as those of dead letters that were replayed. There is one for each letter, so those in both places
// count, and the later one if a letter has two.
func (r *repair) mark(c *carried) error {
	if err := r.flush(); err != nil {
		return err
	}
	later, err := r.store.Get(c.owner(r.n), c.row.Key)
	if err != nil || later != nil {
		return err
	}
	return r.mover.move(c)
}

// setAside removes the states with which an address began again from the store, and writes them to the file.
// Of a map it removes only the head: the next worker sweeps up the entries.
func (r *repair) setAside(a protocol.Address, p int32) error {
	if err := r.flush(); err != nil {
		return err
	}
	prefix := state.ValuePrefix(a)
	before := r.duplicates.States
	from, to := state.PrefixRange(prefix)
	err := r.store.Scan(p, from, to, 0, func(key, value []byte) error {
		_, name, err := state.ParseValueKey(key)
		if err != nil {
			return err
		}
		v, err := state.ParseValue(value)
		if err != nil {
			return err
		}
		r.rows[p] = append(r.rows[p], state.Row{Key: bytes.Clone(key)}, state.Row{Key: state.ExpiryKey(a, name)})
		duplicate := &statefile.Value{Address: a, State: name, Value: v}
		if mapstate.IsType(v.Type) {
			return statefile.VisitEntries(r.store, p, duplicate, r.write)
		}
		return r.write(duplicate)
	})
	if r.duplicates.States > before {
		r.duplicates.Addresses++
	}
	return err
}

// duplicateState is a line of the file, as state import reads it.
type duplicateState struct {
	Function string            `json:"function"`
	ID       string            `json:"id"`
	State    string            `json:"state"`
	Type     string            `json:"type"`
	Bytes    []byte            `json:"bytes"`
	Binary   map[string][]byte `json:"binary,omitempty"`
}

// readable moves texts that are not UTF-8 to Binary, because a JSON string cannot hold them.
func (s duplicateState) readable() duplicateState {
	binary := map[string][]byte{}
	for key, text := range map[string]*string{"id": &s.ID, "state": &s.State, "type": &s.Type} {
		if !utf8.ValidString(*text) {
			binary[key], *text = []byte(*text), ""
		}
	}
	if len(binary) > 0 {
		s.Binary = binary
	}
	return s
}

// write counts a state or an entry and writes it to the file, which it opens on first use. A command that changes nothing writes no file.
func (r *repair) write(v *statefile.Value) (err error) {
	r.duplicates.States++
	if r.report.Command != whatRescale && r.report.Command != whatRestore {
		return nil
	}
	if r.file == nil {
		if r.OpenDuplicates == nil {
			return refuse("function %s has states of id %q in two partitions, and there is no file for the later ones", v.Address.Type, v.Address.ID)
		}
		if r.file, r.duplicates.File, err = r.OpenDuplicates(); err != nil {
			return fmt.Errorf("open a file for states that addresses have twice: %w", err)
		}
	}
	if v.Key == nil {
		s := duplicateState{Function: v.Address.Type.String(), ID: v.Address.ID, State: v.State, Type: v.Type, Bytes: v.Bytes}
		err = json.NewEncoder(r.file).Encode(s.readable())
	} else {
		_, err = r.file.Write(append(statefile.AppendLine(nil, v), '\n'))
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", r.duplicates.File, err)
	}
	return nil
}

func (r *repair) put(p int32, row state.Row) error {
	r.rows[p] = append(r.rows[p], row)
	r.bytes += len(row.Key) + len(row.Value)
	if r.bytes < offline.TransactionBytes {
		return nil
	}
	return r.flush()
}

// flush puts the rows into the store.
func (r *repair) flush() error {
	var changes []state.Change
	for p, rows := range r.rows {
		at, _, err := r.store.Position(p)
		if err != nil {
			return err
		}
		changes = append(changes, state.Change{Partition: p, Rows: rows, Position: at})
	}
	r.bytes = 0
	clear(r.rows)
	if len(changes) == 0 {
		return nil
	}
	return r.store.Apply(changes)
}

// partitionsAdded tells whether somebody has given the changelog partitions that its rows do not know of.
func (j *job) partitionsAdded(ctx context.Context) (bool, error) {
	err := cluster.New(j.Admin).CheckLayout(ctx, j.from.changelog, j.from.partitions)
	if _, ok := errors.AsType[*cluster.MisplacedError](err); ok {
		return true, nil
	}
	return false, err
}

// unevenError says that only one of the two topics was given more partitions.
type unevenError struct {
	less, more      string
	has, partitions int32
}

// Error is for a command that changes nothing.
func (e *unevenError) Error() string {
	return fmt.Sprintf("%v: topic %s has %d partitions and %s has %d, as after kafka-topics.sh --alter: "+
		"stop all workers and run statefun-kafka rescale --partitions %d, which keeps the state",
		ErrRefused, e.more, e.partitions, e.less, e.has, e.partitions)
}

// Unwrap says that nothing was begun.
func (e *unevenError) Unwrap() error { return ErrRefused }

// uneven finds out which of the topics has fewer partitions.
func uneven(l layout, changelog, mailbox int32) error {
	if changelog < mailbox {
		return &unevenError{less: l.changelog, more: l.mailbox, has: changelog, partitions: mailbox}
	}
	return &unevenError{less: l.mailbox, more: l.changelog, has: mailbox, partitions: changelog}
}

// resumeEven is resume for an application of which only one topic may have been given more partitions.
func (j *job) resumeEven(ctx context.Context) error {
	err := j.resume(ctx)
	var u *unevenError
	if !errors.As(err, &u) {
		return err
	}
	if err := j.even(ctx, u); err != nil {
		return err
	}
	return j.resume(ctx)
}

// even gives the other topic as many partitions. The rows that are misplaced then are repaired as if both topics had been given more.
func (j *job) even(ctx context.Context, u *unevenError) error {
	answers, err := j.Adm.UpdatePartitions(ctx, int(u.partitions), u.less)
	if err = cmp.Or(err, answers.Error()); err != nil {
		return fmt.Errorf("give topic %s as many partitions as %s has, %d: %w", u.less, u.more, u.partitions, err)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, topicPatience, fmt.Errorf("not there after %s", topicPatience))
	defer cancel()
	for {
		g, err := topics.FindGenerations(ctx, j.Admin, j.ApplicationID)
		if t := g.Topics[u.less]; err == nil && t.Usable && t.Partitions == u.partitions {
			return nil
		}
		if !backoff.Sleep(ctx, topicRetry) {
			return fmt.Errorf("wait for the new partitions of topic %s: %w", u.less, errors.Join(context.Cause(ctx), err))
		}
	}
}

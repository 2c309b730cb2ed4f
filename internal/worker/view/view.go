// Package view reads the committed state of an address from outside the functions, while a worker runs.
package view

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// State is the committed state of an address.
type State struct {
	Partition int32
	// Values are the states by their names. One that is not set, or has expired, is not among them.
	Values map[string]state.Value
	// Expires is when a value expires, by name; only those are there that do.
	Expires map[string]time.Time
	// Expired has the values that are stored although their time is over.
	Expired []control.StateValue
	// Found says that there is a value at all.
	Found bool
}

var (
	// ErrRestoring says that a partition is this worker's and not restored yet: what its disk has may be old.
	ErrRestoring = errors.New("its partition is being restored on this worker: ask again in a moment")
	// ErrNotRunning says that the worker does not run yet, or has ended.
	ErrNotRunning = errors.New("the worker is not at work: state is read from when Run has opened its disk until it ends; ask again in a moment if Run has just begun")
)

// NotOwned says that the state of an address is with another worker.
type NotOwned struct {
	Address   protocol.Address
	Partition int32
	// Owner is the id of the worker that has the partition, and Host where it runs as the brokers see it. Both are empty
	// when the group has given the partition to nobody, as between two owners, or does not tell.
	Owner, Host string
	// Err is why the group does not tell; nil when it does.
	Err error
}

// Error names the owner.
func (e *NotOwned) Error() string {
	text := fmt.Sprintf("view %s: partition %d is not this worker's: ", e.Address, e.Partition)
	switch {
	case e.Owner != "":
		return text + fmt.Sprintf("ask worker %s on host %s", e.Owner, e.Host)
	case e.Err != nil:
		return text + fmt.Sprintf("whose it is could not be found out: %v", e.Err)
	default:
		return text + "it has no owner at the moment, as between two owners: ask again in a moment"
	}
}

// Unwrap returns why the owner is not known.
func (e *NotOwned) Unwrap() error { return e.Err }

// Reader reads the state that is on the disk of one worker. Any goroutine may use it.
type Reader struct {
	Worker     string // its id
	Partitions int32  // of the application
	Store      *state.Store
	// Inspect asks how a partition stands with the worker, and what it knows of the states of a function.
	Inspect func(ctx context.Context, partition int32, fn protocol.TypeName) (PartitionStatus, error)
	// Owner asks the group whose a partition is: the id of the worker and its host, both empty when nobody has it.
	Owner func(ctx context.Context, partition int32) (worker, host string, err error)
}

// PartitionStatus says whether a worker owns a partition, or is restoring it.
type PartitionStatus struct {
	// Ownership is the same value for as long as the worker has the partition; nil: it does not, or not yet.
	Ownership any
	Restoring bool
	States    []protocol.StateSpec // the states that the function is known to have
}

// Read reads the state of an address as it was last committed; Worker.View says what can be relied on.
func (r *Reader) Read(ctx context.Context, a protocol.Address) (State, error) {
	id := router.Partition(a.ID, r.Partitions)
	here, err := r.Inspect(ctx, id, a.Type)
	for err == nil {
		switch {
		case here.Restoring:
			return State{}, Error(a, ErrRestoring)
		case here.Ownership == nil:
			return State{}, r.notOwned(ctx, a, id)
		}
		found, failure := r.readState(ctx, id, a, here.States)
		before := here.Ownership
		// Another may have written to the store meanwhile, where the partition was lost: a replay begins with what is old.
		here, err = r.Inspect(ctx, id, a.Type)
		if err != nil || here.Ownership != before {
			continue
		}
		if failure != nil {
			return State{}, Error(a, failure)
		}
		return found, nil
	}
	return State{}, Error(a, err)
}

// Error names the address whose state could not be read.
func Error(a protocol.Address, err error) error { return fmt.Errorf("view %s: %w", a, err) }

// notOwned asks the group whose a partition is.
func (r *Reader) notOwned(ctx context.Context, a protocol.Address, id int32) error {
	owner, host, err := r.Owner(ctx, id)
	if err == nil && owner == r.Worker { // the group has just decided so
		return Error(a, ErrRestoring)
	}
	return &NotOwned{Address: a, Partition: id, Owner: owner, Host: strings.TrimPrefix(host, "/"), Err: err}
}

// readState reads the values of an address. Values and expirations are read one after the other, so
// a commit in between would give a value the expiration of another: then both are read again.
func (r *Reader) readState(ctx context.Context, id int32, a protocol.Address, specs []protocol.StateSpec) (found State, err error) {
	for ctx.Err() == nil {
		rows, err := r.readValues(id, a)
		if err != nil {
			return found, err
		}
		found = State{Partition: id, Values: make(map[string]state.Value, len(rows)), Expires: map[string]time.Time{}}
		for name, row := range rows {
			if err := r.addValue(&found, a, name, []byte(row), specs); err != nil {
				return found, err
			}
		}
		found.Found = len(found.Values) > 0
		again, err := r.readValues(id, a)
		if err != nil || maps.Equal(rows, again) {
			return found, err
		}
	}
	return found, ctx.Err()
}

// addValue adds a value to what was found.
func (r *Reader) addValue(to *State, a protocol.Address, name string, row []byte, specs []protocol.StateSpec) error {
	stamp, err := r.Store.Get(to.Partition, state.ExpiryKey(a, name))
	if err != nil {
		return err
	}
	at, err := expiration(stamp, name, specs)
	if err != nil {
		return err
	}
	v, err := state.ParseValue(row)
	switch {
	case at.IsZero():
		to.Values[name] = v
	case time.Now().Before(at):
		to.Values[name], to.Expires[name] = v, at
	default:
		one := stateValueOf(name, v, at)
		one.Expired = true
		to.Expired = append(to.Expired, one)
	}
	return err
}

// readValues reads the rows of all values of an address, by their names.
func (r *Reader) readValues(id int32, a protocol.Address) (map[string]string, error) {
	rows := map[string]string{}
	if a.Type.Namespace == state.EntryNamespace || a.Type.Namespace == state.MarkNamespace {
		return rows, nil // As states, all entries of a map would be read at once, and without its mask.
	}
	from, to := state.PrefixRange(state.ValuePrefix(a))
	err := r.Store.Scan(id, from, to, 0, func(key, value []byte) error {
		_, name, err := state.ParseValueKey(key)
		rows[name] = string(value)
		return err
	})
	return rows, err
}

// expiration is when a value expires; zero: it does not. As in a call, its stamp counts for as long as the function declares an
// expiration. What a function declares that was not called since the start is not known; then the stamp counts too.
func expiration(stamp []byte, name string, specs []protocol.StateSpec) (at time.Time, err error) {
	keeps := func(s protocol.StateSpec) bool { return s.Name == name && s.Mode == protocol.ExpireNone }
	if stamp == nil || slices.ContainsFunc(specs, keeps) {
		return at, nil
	}
	e, err := state.ParseExpiry(stamp)
	return e.At, err
}

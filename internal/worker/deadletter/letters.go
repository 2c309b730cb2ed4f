package deadletter

import (
	"context"
	"errors"
	"time"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/recordsize"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/registry"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/router"
)

// Letters are the dead letters of an application, as far as one worker answers for them. One goroutine uses it.
type Letters struct {
	Topic       string
	Application string
	Count       int32 // partitions of the application
	Module      *module.Module
	Router      *router.Router
	Routes      map[protocol.TypeName]ingress.Route // of the program that the worker is in
	Registries  registry.Clients
	Sizes       *recordsize.Limits
	Cluster     *cluster.Client
	Store       *state.Store
	Loop        Loop
	// Source gives the settings and the id of an ingress topic, or nil. Only the loop may call it.
	Source func(name string) (*module.IngressTopic, [16]byte)

	id         string // of the topic, as marks have it
	partitions int32  // of the topic
}

// look finds the topic as it is now: it may have been created again, or got more partitions, since the worker began. It comes first in each
// question, for which there is a value of Letters of its own.
func (l *Letters) look(ctx context.Context) error {
	id, partitions, err := l.Cluster.Topic(ctx, l.Topic)
	l.id, l.partitions = topicName(id), partitions
	return err
}

// Loop is the worker's loop, the only one that touches the partitions of the application.
type Loop interface {
	// Ask lets the loop run f, and returns when it has.
	Ask(ctx context.Context, f func()) error
	// Commit lets the loop make a change in one step, as soon as free reports true, and returns once its transaction is committed. The
	// step says in a sentence what it did. Without an entry for the audit topic it only checks.
	Commit(ctx context.Context, entry *control.AuditEntry, free func() bool, step func(now time.Time) (done string, err error)) (control.Committed, error)

	// The functions that Ask and Commit run, and no others, may use these:

	// Owned returns why this worker cannot answer for a partition. If it can, the epoch is another one whenever the partition has been
	// with somebody else.
	Owned(partition int32) (epoch any, err error)
	// Task returns the task of a partition that is owned.
	Task(partition int32) *task.Task
	// Send sends a message from a partition in the next transaction.
	Send(partition int32, e protocol.Envelope)
}

// home is the partition of the application that keeps what has become of the letters in a partition of the dead-letter topic.
func (l *Letters) home(partition int32) int32 {
	return router.Partition(control.LetterAddress(partition).ID, l.Count)
}

// owned has the partitions of the dead-letter topic that belong to this worker, with their epochs.
func (l *Letters) owned(ctx context.Context) (owned map[int32]any, err error) {
	owned = map[int32]any{}
	var restoring error
	err = l.Loop.Ask(ctx, func() {
		for partition := range l.partitions {
			switch epoch, err := l.Loop.Owned(l.home(partition)); {
			case err == nil:
				owned[partition] = epoch
			case errors.Is(err, control.ErrRestoring): // without it the list would look complete
				restoring = err
			}
		}
	})
	return owned, errors.Join(err, restoring)
}

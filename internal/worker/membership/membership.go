// Package membership keeps this worker in the consumer group (Member), and tells live workers from dead ones. It refuses a second process under
// the name of a live worker, removes dead workers from the group (Watch), and aborts the transactions that they have left open.
package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/backoff/retried"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/transaction"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// Worker is this worker among those of its application.
type Worker struct {
	Name  string
	Group *cluster.Group // of the application's workers; it has the application's name
	// TransactionTimeout is that of a worker's transactions, and SessionTimeout that of its membership.
	TransactionTimeout, SessionTimeout time.Duration
	// Finisher ends the transactions that other workers have left open.
	Finisher *transaction.Finisher
	Log      *slog.Logger
	Retries  retried.Reporter
}

// TransactionalID names one of the worker's producers. Ids are stable and few: a broker remembers each for days.
func (w *Worker) TransactionalID(slot int) string {
	return transaction.WorkerID(w.Group.Name, w.Name, slot)
}

// consumerSession is how long brokers keep a silent member of the consumer protocol, where they decide on it
// (group.consumer.session.timeout.ms, by default).
const consumerSession = 45 * time.Second

// checkRetry is the pause before the group is asked again.
const checkRetry = 500 * time.Millisecond

// CheckName refuses a state folder that is a copy of one whose worker lives: the group has a member of this worker's
// name, and no process with that member's nonce ever ran on this folder. The two would fence each other for ever.
// A folder put back from an older copy looks the same for as long as the session of the dead process lasts, so it waits
// that long, and as long for a group that rebalances, which does not tell whose member that is. A new folder cannot be a
// copy, and may take a name over; not so with the consumer protocol, whose groups do not know names and would let both
// go on.
func (w *Worker) CheckName(ctx context.Context, identity state.Identity, folder string) error {
	if identity.PreviousNonce() == "" && !w.Group.Consumer {
		return nil
	}
	session := w.SessionTimeout
	if w.Group.Consumer {
		session = consumerSession
	}
	s := suspicion{until: time.Now().Add(session + time.Second), watch: sessionWatch{session: session}}
	said := false
	for {
		asked := time.Now()
		members, err := w.Group.Members(ctx)
		holder, copied := w.namesake(identity, folder, members)
		switch {
		case errors.Is(err, kerr.GroupAuthorizationFailed):
			return fmt.Errorf("%w: allow Describe on group %s", err, w.Group.Name)
		case err == nil:
			if over, err := s.judge(asked, holder, copied); over {
				return err
			}
		}
		if !said {
			w.Log.Warn("waiting before joining the group", "for", "its coordinator, or the session of another process under this name", "error", errors.Join(err, copied))
			said = true
		}
		if !backoff.Sleep(ctx, checkRetry) {
			return ctx.Err()
		}
	}
}

// suspicion is what the group has said so far of a worker's name.
type suspicion struct {
	until time.Time // ends the wait for a group that never tells whose member has the name
	told  bool      // a live member of the name was told that never ran on the folder
	watch sessionWatch
}

// judge says whether it is clear now, and with an error that the worker must not join. A rebalance does not clear
// what was told before it, however long it lasts: the members may be draining their calls.
func (s *suspicion) judge(asked time.Time, holder cluster.Member, copied error) (over bool, err error) {
	unknown := errors.Is(copied, errProcessUnknown)
	s.told = s.told || copied != nil && !unknown
	switch {
	case copied == nil:
		return true, nil
	case s.watch.outlived(holder, asked):
		return true, copied
	case s.told, asked.Before(s.until):
		return false, nil
	default:
		return true, nil // should it be a copy, one of the two is fenced by the group
	}
}

// errProcessUnknown says that the group has a member of this worker's name and does not report which process it is.
var errProcessUnknown = errors.New("the group rebalances and does not report which process has this worker's name")

// namesake returns the member of this worker's name that never ran on its folder, with an error.
func (w *Worker) namesake(identity state.Identity, folder string, members []cluster.Member) (cluster.Member, error) {
	for _, m := range members {
		switch {
		case m.Name != w.Name || identity.Had(m.Nonce):
		case m.Nonce == "":
			return m, errProcessUnknown
		default:
			return m, fmt.Errorf("a live worker on host %s has the name %q, and its process never ran on the state folder %s: this folder is a copy of that worker's, "+
				"or the name is used twice: start with an empty folder, which is restored from the changelog, and with a name of its own",
				m.Host, w.Name, folder)
		}
	}
	return cluster.Member{}, nil
}

// fence aborts the transactions of another worker.
func (w *Worker) fence(ctx context.Context, worker string) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.Timeout)
	defer cancel()
	for slot := range transaction.Slots {
		if _, err := w.Finisher.Abort(ctx, transaction.WorkerID(w.Group.Name, worker, slot)); err != nil {
			return err
		}
	}
	return nil
}

// FenceDead aborts what dead owners have left open in partitions of the changelog: every transactional id that has a
// transaction there, unless its worker is a live member, which ends it itself. A worker that took partitions over and died
// before its first commit is in no metadata, so only the log knows it. Where the brokers do not tell whose a transaction is, it ends by its
// time-out. The take-over waits for that, because it reads committed rows up to a barrier that lies behind the transaction.
func (w *Worker) FenceDead(ctx context.Context, changelog string, partitions []int32) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.Timeout)
	defer cancel()
	defer w.Finisher.SweepSoon() // the last owners may lack markers, on any topic
	open, err := w.Group.Cluster.OpenTransactions(ctx, transaction.Committers(w.Group.Cluster, w.Group.Name), changelog, partitions)
	if errors.Is(err, cluster.ErrHidden) {
		w.Log.Warn("the brokers do not report open transactions, as Kafka does from 3.0 on: "+
			"after a worker was killed, its partitions wait until its open transaction has timed out",
			"transaction_timeout", w.TransactionTimeout.String())
		return nil
	}
	if err != nil {
		return err
	}
	var ids []string
	for _, writer := range open {
		ids = append(ids, writer.ID)
	}
	ids, err = w.Abandoned(ctx, ids)
	for _, id := range ids {
		if ran, err := w.Finisher.Abort(ctx, id); err != nil {
			return err
		} else if ran {
			w.Log.Info("fenced a worker that is gone", "transactional_id", id)
		}
	}
	return err
}

// Abandoned picks the transactional ids of workers that are no live members, and those of this worker's name that it does not use.
func (w *Worker) Abandoned(ctx context.Context, ids []string) ([]string, error) {
	ids = slices.DeleteFunc(ids, func(id string) bool {
		_, ours := transaction.WorkerOf(w.Group.Name, id)
		return !ours || w.Finisher.InUse(id)
	})
	if len(ids) == 0 {
		return nil, nil
	}
	members, err := w.Group.Members(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(ids, func(id string) bool {
		worker, _ := transaction.WorkerOf(w.Group.Name, id)
		return worker != w.Name && slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Name == worker })
	}), nil
}

// Unfinished are the transactions of all workers of the application that have not ended yet, by what their coordinators say.
func (w *Worker) Unfinished(ctx context.Context) ([]cluster.Transaction, error) {
	return w.Group.Cluster.Unfinished(ctx, func(id string) bool {
		_, ours := transaction.WorkerOf(w.Group.Name, id)
		return ours
	})
}

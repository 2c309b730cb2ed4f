package statefun

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/statefun-kafka/statefun-kafka/statefun/internal/once"
)

// A Tx is the transaction of [Once]: the methods of [sql.Tx] that run statements.
type Tx interface {
	Exec(query string, args ...any) (sql.Result, error)
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	Prepare(query string) (*sql.Stmt, error)
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
	Query(query string, args ...any) (*sql.Rows, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRow(query string, args ...any) *sql.Row
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

var (
	errWholeBatch = errors.New("Once takes the whole batch of a function of Batches, one time: filter the records and write all tables in its function")
	errUnfinished = errors.New("the function has returned, but its call of Once has not")
)

// Once writes each record of a batch to PostgreSQL or SQLite once, however often the call is
// repeated. It begins a transaction, and calls write with the records that the database lacks,
// which may be none. It commits their offsets together with the rows, in the table
// statefun_written, which it creates.
//
//	return statefun.Once(ctx, db, records, func(tx statefun.Tx, fresh []statefun.Record[Order]) error {
//		for _, r := range fresh {
//			if _, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2)", r.Key, r.Value.Cents); err != nil {
//				return err
//			}
//		}
//		return nil
//	})
//
// Nothing is written if write fails, tries to commit or roll back, or goes on after an error of the
// database without ROLLBACK TO a savepoint. The call then fails even if the function ignores the
// error of Once, unless a later Once succeeds. No error of the database makes a record invalid,
// but write may return an [InvalidMessageError]. A rehearsal is rolled back.
//
// Each record that write gets counts as written, so write only through tx. Send messages for all
// records, and not only for the fresh ones, or a repeated call loses them. The name of the function
// identifies what was written, so under a new name it writes again.
//
// On PostgreSQL, Once returns a [BusyError] after it has waited three seconds for the partition's lock.
// SQLite has one writer at a time: give it a busy timeout, or call db.SetMaxOpenConns(1).
func Once[T any](ctx *Context, db *sql.DB, records []Record[T], write func(tx Tx, fresh []Record[T]) error) error {
	b, places, err := takeBatch(ctx, records)
	if err != nil {
		return err
	}
	fresh := make([]Record[T], 0, len(records))
	given := once.Batch{Source: b.source, Ingresses: b.ingresses, Places: places, Rehearsed: ctx.IsRehearsal()}
	err = once.Write(ctx, db, given, func(tx once.Tx, missing []int) error {
		for _, i := range missing {
			fresh = append(fresh, records[i])
		}
		return write(tx, fresh)
	})
	if errors.Is(err, once.ErrLocked) { // The holder may only be slow, so this must use up no attempt.
		ctx.call.logger.WarnContext(ctx, "a batch waits for another transaction", "function", string(ctx.Self().Type), "error", err)
		err = &BusyError{Err: err}
	} else if err != nil {
		err = fmt.Errorf("write to the database: %w", err)
	} else if len(fresh) < len(records) && !ctx.IsRehearsal() {
		b.leftOut.add(ctx, len(records)-len(fresh))
	}
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	if err != nil || errors.Is(b.unwritten, errUnfinished) { // Otherwise a second Once was refused meanwhile, whose rows are missing.
		b.taken, b.unwritten = err == nil, err
	}
	return err
}

// takeBatch reserves the batch of a call for one Once. From here on, the call fails unless that succeeds.
func takeBatch[T any](ctx *Context, records []Record[T]) (*batch, []once.Place, error) {
	ctx.call.mu.Lock()
	defer ctx.call.mu.Unlock()
	if err := ctx.open(); err != nil {
		return nil, nil, err
	}
	b := ctx.call.work.batch
	if b == nil {
		ctx.fail(errWholeBatch)
		return nil, nil, errWholeBatch
	}
	places, isWhole := placesOf(records, b)
	if b.taken || !isWhole {
		b.unwritten = errWholeBatch
		return nil, nil, errWholeBatch
	}
	b.taken, b.unwritten = true, errUnfinished
	return b, places, nil
}

// placesOf also reports whether the records are those of the batch, in any order.
func placesOf[T any](records []Record[T], b *batch) (places []once.Place, isWhole bool) {
	places, seen := make([]once.Place, len(records)), make([]bool, len(b.records))
	for i := range records {
		given := records[i].given
		if given == nil || given.index >= len(seen) || given != &b.records[given.index] || seen[given.index] {
			return nil, false
		}
		places[i], seen[given.index] = given.place, true
	}
	return places, len(records) == len(seen)
}

// A leftOutLog logs how many records of a function Once has left out, at most once a minute.
type leftOutLog struct{ records, minute atomic.Int64 }

func (l *leftOutLog) add(ctx *Context, records int) {
	l.records.Add(int64(records))
	if minute := ctx.Now().Unix()/60 + 1; l.minute.Swap(minute) != minute {
		ctx.call.logger.InfoContext(ctx, "records are left out, because the database has them already",
			"function", string(ctx.Self().Type), "records", l.records.Swap(0))
	}
}

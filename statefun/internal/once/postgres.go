package once

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
)

// All settings end with the transaction, because others would leak through PgBouncer.
const (
	// IF NOT EXISTS alone races, and needs the right to create even if the table exists.
	createInPostgres = `DO $$ BEGIN IF to_regclass('statefun_written') IS NULL THEN
    PERFORM pg_advisory_xact_lock(hashtext('statefun_written')); ` + createTable + `; END IF; END $$`
	// A commit has to run the query of a held cursor, and this one fails. A rollback removes the
	// cursor. So the server confirms what the guard concludes from the text of statements.
	forbidCommit = "DECLARE statefun_once CURSOR WITH HOLD FOR SELECT current_setting('Once commits when its function ends: do not commit in it')"
	allowCommit  = "CLOSE statefun_once"

	// A frozen server keeps its locks. The wait is short, so that the worker gets the error before
	// its call times out.
	limitWait = `SELECT set_config('statefun.lock_timeout', current_setting('lock_timeout'), true);
    SELECT set_config('lock_timeout', '3s', true) WHERE current_setting('lock_timeout')::interval NOT BETWEEN '1ms' AND '3s'`
	restoreWait = "SELECT set_config('lock_timeout', current_setting('statefun.lock_timeout'), true)"
	// The worker never repeats a call that has succeeded, so the commit has to be on the disk by then.
	// With on, it would also wait for a standby, which the program has chosen not to do.
	beDurable = "SELECT set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off'"

	findHolder = "SELECT pid FROM pg_locks JOIN statefun_written ON transactionid = xmax WHERE granted AND " + ofSource + " AND stop_offset = -1"
	// Others cannot see the row or the table that a transaction has added, so its first lock can only
	// be narrowed down to these.
	findWriters = `SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND backend_xid IS NOT NULL AND pid IN (
    SELECT pid FROM pg_locks LEFT JOIN pg_class ON pg_class.oid = relation WHERE granted AND mode <> 'AccessShareLock'
        AND (relname = 'statefun_written' OR locktype = 'advisory' AND objid = hashtext('statefun_written')::oid))
    ORDER BY age(backend_xid) DESC`
)

// These are codes of PostgreSQL's errors.
const (
	invalidSchemaName     = "3F000"
	insufficientPrivilege = "42501"
	lockNotAvailable      = "55P03"
)

// ErrLocked says that the wait for another transaction has ended before the program's function ran.
var ErrLocked = errors.New("the partition is locked")

func (b *Batch) toPostgres(ctx context.Context, conn *sql.Conn, write Writer) error {
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	missing, err := b.prepare(ctx, tx, forbidCommit+";"+beDurable+";"+limitWait+";"+createInPostgres)
	if err != nil {
		_ = tx.Rollback()
		return b.explain(ctx, conn, err)
	}
	if _, err := tx.ExecContext(ctx, restoreWait); err != nil {
		return err
	}
	g := &guard{session: tx, dialect: postgres}
	if err := g.lend(func(tx Tx) error { return write(tx, missing) }); err != nil {
		return err
	}
	// The program may have changed synchronous_commit.
	if _, err := tx.ExecContext(ctx, allowCommit+";"+beDurable); err != nil || b.Rehearsed {
		return err
	}
	return tx.Commit()
}

// explain adds what to do to an error of Once's own statements. conn has no open transaction.
func (b *Batch) explain(ctx context.Context, conn *sql.Conn, err error) error {
	var coded interface{ SQLState() string } // as in pgx and lib/pq
	if !errors.As(err, &coded) {
		return err
	}
	switch coded.SQLState() {
	case insufficientPrivilege, invalidSchemaName:
		role := append(ask(ctx, conn, "SELECT quote_ident(current_user)"), "ROLE")[0]
		// The link comes first, because the command status shortens the text.
		const need = "Once needs its table, and rights on it: see docs/reference/once.md#the-table-of-offsets"
		return fmt.Errorf("%w (%s. Let the owner of the schema run: %s; GRANT SELECT, INSERT, UPDATE, DELETE ON statefun_written TO %s)",
			err, need, strings.Join(strings.Fields(createTable), " "), role)
	case lockNotAvailable:
		pids := b.holders(ctx, conn)
		if len(pids) == 0 {
			return fmt.Errorf("%w by a transaction that Once cannot find any more (%w)", ErrLocked, err)
		}
		return fmt.Errorf("%w: the holder has the pid %s. If that server is frozen or gone, run SELECT pg_terminate_backend(%s) (%w)",
			ErrLocked, strings.Join(pids, " or "), pids[0], err)
	}
	return err
}

// holders returns the pid that has the lock, or else those that may have it, the oldest first.
func (b *Batch) holders(ctx context.Context, conn *sql.Conn) []string {
	for _, lock := range b.locks() {
		if pids := ask(ctx, conn, findHolder, lock.arguments()...); len(pids) > 0 {
			return pids
		}
	}
	return ask(ctx, conn, findWriters)
}

// ask returns a column for the text of an error, or nothing.
func ask(ctx context.Context, conn *sql.Conn, query string, arguments ...any) []string {
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return nil
	}
	defer func() { _ = tx.Rollback() }()
	if _, err := tx.ExecContext(ctx, "SET LOCAL lock_timeout = '100ms'"); err != nil {
		return nil
	}
	values, _ := column(ctx, tx, query, arguments...)
	return values
}

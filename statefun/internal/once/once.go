// Package once writes each record of a batch to a database once, by committing ranges of offsets
// together with the program's rows. The highest offset would not do: a dead letter lies below it,
// and so would be lost when it is replayed.
//
// The Python SDK uses the same table in the same way. Its columns can never change.
package once

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
)

// A Source is a partition as one function reads it. Topic includes the cluster.
type Source struct {
	Function, Topic, TopicID string
	Partition                int32
}

// A Place is where a record lies in its partition.
type Place struct {
	Offset int64
	Gap    int64 // the offsets just before it that hold nothing for functions
	Epoch  int64 // of the leader that wrote it, because Kafka reuses the offsets of a cut log
}

// A Batch is at least one record of a Source.
type Batch struct {
	Source
	Places    []Place
	Rehearsed bool
}

const (
	primaryKey  = "function_name, topic, topic_id, topic_partition, stop_offset, leader_epoch"
	createTable = `CREATE TABLE IF NOT EXISTS statefun_written (
    function_name text NOT NULL, topic text NOT NULL, topic_id text NOT NULL, topic_partition integer NOT NULL,
    leader_epoch integer NOT NULL, start_offset bigint NOT NULL, stop_offset bigint NOT NULL,
    PRIMARY KEY (` + primaryKey + `))`

	// IF NOT EXISTS alone races, and needs the right to create even if the table exists.
	createInPostgres = `DO $$ BEGIN IF to_regclass('statefun_written') IS NULL THEN
    PERFORM pg_advisory_xact_lock(hashtext('statefun_written')); ` + createTable + `; END IF; END $$`
	// A commit has to run the query of a held cursor, and this one fails. A rollback removes the
	// cursor. So the server confirms what the guard concludes from the text of statements.
	forbidCommit = "DECLARE statefun_once CURSOR WITH HOLD FOR SELECT current_setting('Once commits when its function ends: do not commit in it')"
	allowCommit  = "CLOSE statefun_once"
)

// A session runs statements in the transaction.
type session interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
}

// A Writer writes the records that have these indexes in their batch.
type Writer func(tx Tx, missing []int) error

// Write calls write in a transaction, and commits that unless the batch is rehearsed.
func Write(ctx context.Context, db *sql.DB, b Batch, write Writer) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	// The type of the driver would not tell the database, because programs wrap it for tracing.
	var version string
	err = conn.QueryRowContext(ctx, "SELECT version()").Scan(&version)
	switch {
	case err == nil && strings.HasPrefix(version, "PostgreSQL"):
		return b.toPostgres(ctx, conn, write)
	case err == nil:
		return fmt.Errorf("Once takes PostgreSQL or SQLite, and this is %q: write without it, and deduplicate by partition and offset", version)
	}
	if second := conn.QueryRowContext(ctx, "SELECT sqlite_version()").Scan(&version); second != nil {
		return fmt.Errorf("ask whether it is PostgreSQL or SQLite: %w", errors.Join(err, second))
	}
	return b.toSQLite(ctx, conn, write)
}

func (b *Batch) toPostgres(ctx context.Context, conn *sql.Conn, write Writer) error {
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := b.fill(ctx, &guard{session: tx, dialect: postgres}, forbidCommit+";"+createInPostgres, write); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, allowCommit); err != nil || b.Rehearsed {
		return err
	}
	return tx.Commit()
}

// toSQLite uses no sql.Tx. Its plain BEGIN would not wait for other writers, and after a failed
// commit it can give the connection back with the transaction still open.
func (b *Batch) toSQLite(ctx context.Context, conn *sql.Conn, write Writer) error {
	defer func() { _, _ = conn.ExecContext(context.WithoutCancel(ctx), "ROLLBACK") }()
	if _, err := conn.ExecContext(ctx, "BEGIN IMMEDIATE"); err != nil {
		return err
	}
	if err := b.fill(ctx, &guard{session: conn, dialect: sqlite}, createTable, write); err != nil || b.Rehearsed {
		return err
	}
	_, err := conn.ExecContext(ctx, "COMMIT")
	return err
}

// fill puts the ranges and the program's rows into the transaction.
func (b *Batch) fill(ctx context.Context, g *guard, setUp string, write Writer) error {
	if _, err := g.session.ExecContext(ctx, setUp); err != nil {
		return fmt.Errorf("find or create the table statefun_written: %w", err)
	}
	missing, err := b.claim(ctx, g.session)
	if err != nil {
		return fmt.Errorf("update the table statefun_written: %w", err)
	}
	return g.lend(func(tx Tx) error { return write(tx, missing) })
}

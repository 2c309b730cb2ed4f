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

// A Source is a partition as one function reads it. Topic is the worker's name for the topic.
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
	Ingresses int64 // through which the function gets the topic, or 0 if the worker does not tell
	Places    []Place
	Rehearsed bool
}

const (
	primaryKey  = "function_name, topic, topic_id, topic_partition, stop_offset, leader_epoch"
	createTable = `CREATE TABLE IF NOT EXISTS statefun_written (
    function_name text NOT NULL, topic text NOT NULL, topic_id text NOT NULL, topic_partition integer NOT NULL,
    leader_epoch integer NOT NULL, start_offset bigint NOT NULL, stop_offset bigint NOT NULL,
    PRIMARY KEY (` + primaryKey + `))`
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
		return fmt.Errorf("the database does not answer, or is neither PostgreSQL nor SQLite: %w", errors.Join(err, second))
	}
	return b.toSQLite(ctx, conn, write)
}

// toSQLite uses no sql.Tx. Its plain BEGIN would not wait for other writers, and after a failed
// commit it can give the connection back with the transaction still open.
func (b *Batch) toSQLite(ctx context.Context, conn *sql.Conn, write Writer) error {
	defer func() { _, _ = conn.ExecContext(context.WithoutCancel(ctx), "ROLLBACK") }()
	if _, err := conn.ExecContext(ctx, "BEGIN IMMEDIATE"); err != nil {
		return err
	}
	missing, err := b.prepare(ctx, conn, createTable)
	if err != nil {
		return err
	}
	g := &guard{session: conn, dialect: sqlite}
	if err := g.lend(func(tx Tx) error { return write(tx, missing) }); err != nil || b.Rehearsed {
		return err
	}
	_, err = conn.ExecContext(ctx, "COMMIT")
	return err
}

// prepare puts the ranges into the transaction, and returns the indexes of the missing records.
func (b *Batch) prepare(ctx context.Context, s session, setUp string) (missing []int, err error) {
	if _, err := s.ExecContext(ctx, setUp); err != nil {
		return nil, fmt.Errorf("find or create the table statefun_written: %w", err)
	}
	if missing, err = b.claim(ctx, s); err != nil {
		return nil, fmt.Errorf("update the table statefun_written: %w", err)
	}
	return missing, nil
}

// column returns the only column of a query.
func column(ctx context.Context, s session, query string, arguments ...any) (values []string, err error) {
	rows, err := s.QueryContext(ctx, query, arguments...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		var value string
		if err := rows.Scan(&value); err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, rows.Err()
}

package once

import (
	"context"
	"database/sql"
)

// A Tx is the transaction that the program gets.
//
// It is no sql.Tx, because that and its statements refuse an ended context without asking their
// driver, so the guard would not know that a row is missing. A sql.Conn leaves this to the driver.
type Tx struct{ connection }

type connection interface {
	session
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// Exec is that of sql.Tx.
func (tx Tx) Exec(query string, args ...any) (sql.Result, error) {
	return tx.ExecContext(context.Background(), query, args...)
}

// Prepare is that of sql.Tx.
func (tx Tx) Prepare(query string) (*sql.Stmt, error) {
	return tx.PrepareContext(context.Background(), query)
}

// Query is that of sql.Tx.
func (tx Tx) Query(query string, args ...any) (*sql.Rows, error) {
	return tx.QueryContext(context.Background(), query, args...)
}

// QueryRow is that of sql.Tx.
func (tx Tx) QueryRow(query string, args ...any) *sql.Row {
	return tx.QueryRowContext(context.Background(), query, args...)
}

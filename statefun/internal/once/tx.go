package once

import (
	"context"
	"database/sql"
)

// A Tx is the transaction that the program gets. A sql.Tx refuses a statement whose context has
// ended without asking its driver, so the guard would not know that a row is missing. A Tx therefore
// hides the end of the context until the statement has reached the guard.
type Tx struct{ *sql.Tx }

// ExecContext is that of sql.Tx.
func (tx Tx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return tx.Tx.ExecContext(hideEnd(ctx), query, args...)
}

// PrepareContext is that of sql.Tx.
func (tx Tx) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return tx.Tx.PrepareContext(hideEnd(ctx), query)
}

// QueryContext is that of sql.Tx.
func (tx Tx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return tx.Tx.QueryContext(hideEnd(ctx), query, args...)
}

// QueryRowContext is that of sql.Tx.
func (tx Tx) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return tx.Tx.QueryRowContext(hideEnd(ctx), query, args...)
}

type originalKey struct{}

func hideEnd(ctx context.Context) context.Context {
	return context.WithValue(context.WithoutCancel(ctx), originalKey{}, ctx)
}

// original undoes hideEnd.
func original(ctx context.Context) context.Context {
	if given, found := ctx.Value(originalKey{}).(context.Context); found {
		return given
	}
	return ctx
}

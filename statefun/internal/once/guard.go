package once

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
)

var errEnded = errors.New("Once has written nothing: its function must not begin, commit or roll back a transaction")

// A guard stands between the program and the transaction. If that ended early, later statements
// would commit by themselves, and their rows would be doubled. So the guard passes on no statement
// that ends it. SQLite also rolls back at some errors, so after an error only ROLLBACK TO passes,
// which fails if the transaction is gone.
//
// It is a driver of database/sql with one connection, because only a driver sees the errors of a
// sql.Stmt and of sql.Rows. That package calls a connection under a lock.
type guard struct {
	session session
	dialect dialect
	ended   error // nothing repairs this one
	failed  error // the first since the last ROLLBACK TO

	// These are open in the session.
	rows       map[*sql.Rows]bool
	statements map[*sql.Stmt]bool
}

// lend returns nil if the transaction has all that use has written.
func (g *guard) lend(use func(Tx) error) (err error) {
	g.rows, g.statements = map[*sql.Rows]bool{}, map[*sql.Stmt]bool{}
	db := sql.OpenDB(g)
	defer func() { _ = db.Close() }()
	// The connection holds nothing, and is not closed, which would wait for rows that were left open.
	conn, err := db.Conn(context.Background())
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, conn.Raw(func(any) error { return g.takeBack() })) }()
	return use(Tx{conn})
}

// takeBack closes what the program has left open, and refuses all further statements.
func (g *guard) takeBack() error {
	for rows := range g.rows {
		_ = g.note(rows.Close())
	}
	for prepared := range g.statements {
		_ = g.note(prepared.Close())
	}
	err := cmp.Or(g.ended, g.failed)
	g.ended = sql.ErrTxDone
	return err
}

// note remembers an error, and returns it.
func (g *guard) note(err error) error {
	if errors.Is(err, driver.ErrBadConn) { // At this one, a sql.Conn would close itself, and wait for its open rows.
		err = errors.New(err.Error())
	}
	if err != nil && g.failed == nil {
		g.failed = fmt.Errorf("%w (Once has written nothing: to go on after an error, roll back to a savepoint)", err)
	}
	return err
}

// admit says why a statement must not run.
func (g *guard) admit(e effect) error {
	if e == ends {
		g.ended = errEnded
	}
	if e == recovers {
		return g.ended
	}
	return cmp.Or(g.ended, g.failed)
}

func (g *guard) exec(e effect, run func() (sql.Result, error)) (driver.Result, error) {
	if err := g.admit(e); err != nil {
		return nil, err
	}
	g.failed = nil
	result, err := run()
	return result, g.note(err)
}

func (g *guard) query(e effect, run func() (*sql.Rows, error)) (driver.Rows, error) {
	if err := g.admit(e); err != nil {
		return nil, err
	}
	rows, err := run()
	if err != nil {
		return nil, g.note(err)
	}
	columns, err := rows.ColumnTypes()
	if err != nil {
		return nil, g.note(errors.Join(err, rows.Close()))
	}
	g.rows[rows] = true
	return &guardedRows{g, rows, columns}, nil
}

func (g *guard) Connect(context.Context) (driver.Conn, error) { return g, nil }
func (g *guard) Open(string) (driver.Conn, error)             { return g, nil }
func (g *guard) Driver() driver.Driver                        { return g }
func (g *guard) Begin() (driver.Tx, error)                    { return nil, errEnded }
func (g *guard) Close() error                                 { return nil }

// CheckNamedValue leaves all arguments to the real driver, which may take arrays.
func (g *guard) CheckNamedValue(*driver.NamedValue) error { return nil }

func (g *guard) ExecContext(ctx context.Context, text string, values []driver.NamedValue) (driver.Result, error) {
	return g.exec(g.dialect.effectOf(text), func() (sql.Result, error) { return g.session.ExecContext(ctx, text, asArguments(values)...) })
}

func (g *guard) QueryContext(ctx context.Context, text string, values []driver.NamedValue) (driver.Rows, error) {
	return g.query(g.dialect.effectOf(text), func() (*sql.Rows, error) { return g.session.QueryContext(ctx, text, asArguments(values)...) })
}

func (g *guard) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	e := g.dialect.effectOf(text)
	if err := g.admit(e); err != nil {
		return nil, err
	}
	prepared, err := g.session.PrepareContext(ctx, text)
	if err != nil {
		return nil, g.note(err)
	}
	g.statements[prepared] = true
	return &guardedStatement{g, prepared, e}, nil
}

func asArguments(values []driver.NamedValue) []any {
	arguments := make([]any, len(values))
	for i, v := range values {
		arguments[i] = v.Value
		if v.Name != "" {
			arguments[i] = sql.Named(v.Name, v.Value)
		}
	}
	return arguments
}

type guardedStatement struct {
	guard    *guard
	prepared *sql.Stmt
	effect   effect
}

func (s *guardedStatement) NumInput() int { return -1 }

func (s *guardedStatement) Close() error {
	delete(s.guard.statements, s.prepared)
	return s.guard.note(s.prepared.Close())
}

func (s *guardedStatement) ExecContext(ctx context.Context, values []driver.NamedValue) (driver.Result, error) {
	return s.guard.exec(s.effect, func() (sql.Result, error) { return s.prepared.ExecContext(ctx, asArguments(values)...) })
}

func (s *guardedStatement) QueryContext(ctx context.Context, values []driver.NamedValue) (driver.Rows, error) {
	return s.guard.query(s.effect, func() (*sql.Rows, error) { return s.prepared.QueryContext(ctx, asArguments(values)...) })
}

// A driver must have these three, but only their forms with a context are called.

func (*guard) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (*guardedStatement) Exec([]driver.Value) (driver.Result, error) {
	return nil, errors.ErrUnsupported
}
func (*guardedStatement) Query([]driver.Value) (driver.Rows, error) {
	return nil, errors.ErrUnsupported
}

type guardedRows struct {
	guard   *guard
	rows    *sql.Rows
	columns []*sql.ColumnType
}

func (r *guardedRows) Close() error {
	delete(r.guard.rows, r.rows)
	return r.guard.note(r.rows.Close())
}

func (r *guardedRows) ColumnTypeDatabaseTypeName(i int) string {
	return r.columns[i].DatabaseTypeName()
}

func (r *guardedRows) Columns() []string {
	names := make([]string, len(r.columns))
	for i, c := range r.columns {
		names[i] = c.Name()
	}
	return names
}

func (r *guardedRows) Next(row []driver.Value) error {
	if err := r.guard.admit(stays); err != nil { // Some drivers run a statement only when its first row is read.
		return err
	}
	if !r.rows.Next() {
		return cmp.Or(r.guard.note(r.rows.Err()), io.EOF)
	}
	targets := make([]any, len(row))
	for i := range row {
		targets[i] = (*any)(&row[i])
	}
	return r.guard.note(r.rows.Scan(targets...))
}

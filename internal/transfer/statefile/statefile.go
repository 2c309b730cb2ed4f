// Package statefile writes the states of an application to a file, and brings them from a file into the same application or
// another one.
//
//	value.go   one state as a line of JSON; entry.go: one entry of a map
//	lines.go   files of such lines; quick.go reads the plain ones
//	parquet.go, parquetread.go  Parquet files
//	export.go  from the changelog into a file; selection.go finds the values
//	visit.go   from the changelog or a file to a function
//	import.go  into the changelog of a stopped application, from a file; heads.go finds the maps that it has
//	running.go through the workers of a running application
//	topic.go   the same from a topic; importsavepoint.go: from a savepoint of Flink StateFun
//	journal.go keeps workers from starting with a part of a savepoint
//	report.go  what was written, and what was not
package statefile

import (
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/transfer/offline"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// ErrRefused marks that nothing was written, because the application or its topics are not fit for it.
var ErrRefused = errors.New("refused")

// Config says which application it is about.
type Config struct {
	Module *module.Module
	// Reading and Producing open clients.
	Reading, Producing kafka.Settings
	// DialRegistry connects to schema registries; nil: the system does.
	DialRegistry func(ctx context.Context, network, address string) (net.Conn, error)
	// WorkDir is the folder for temporary files; empty: the system's.
	WorkDir string
	// Progress is called once a second, and at the end of each phase; nil: not.
	Progress func(offline.Progress)
}

func (c *Config) open(what string) (*offline.Application, error) {
	return offline.Open(offline.Config{
		ID: c.Module.Application.ID, What: what, Refused: ErrRefused, Reading: c.Reading, Producing: c.Producing,
		WorkDir: c.WorkDir, Progress: c.Progress, Logger: slog.New(slog.DiscardHandler), // the store is a temporary one
	})
}

// Package offline works on the topics of an application in place of its workers: it reads what the application has, keeps workers
// out, and writes what they find when they start. Commands for stopped applications use it.
//
//	application.go  clients, and a store for what was read
//	read.go         committed records of a topic, and a changelog as a store
//	lock.go         the place in the consumer group that keeps workers out
//	journal.go      the topic that keeps workers from starting with half of it
//	writer.go       transactions
//	progress.go     how far a command is
package offline

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// Config says which application a command works on.
type Config struct {
	// ID is that of the application.
	ID string
	// What the command is called, in errors and in its transactional id.
	What string
	// Refused marks errors after which nothing was begun.
	Refused error
	// Reading and Producing open clients.
	Reading, Producing kafka.Settings
	// WorkDir is the folder for stores; empty: a temporary one.
	WorkDir string
	// Progress is called once a second, and at the end of each phase; nil: not.
	Progress func(Progress)
	Logger   *slog.Logger
}

// Application is one that a command works on.
type Application struct {
	Admin  *kgo.Client
	Adm    *cluster.Admin
	Meter  Meter
	Writer *Writer // nil until OpenWriter
	// Seen is told each record and each marker that is read, before anything is done with it; nil: nobody is.
	Seen func(*kgo.Record)

	id, what           string
	refused            error
	reading, producing kafka.Settings
	workDir            string
	patience           time.Duration // of a read that does not get any further
	log                *slog.Logger

	tombstones topics.TombstoneHistory // of the changelog that is read

	lock   *lock
	dir    string
	stores []*state.Store
	closes []func()
}

// Open opens the clients for an application. It need not exist.
func Open(c Config) (*Application, error) {
	if c.ID == "" {
		return nil, errors.New(c.What + ": no application id: give one in the module or with --application-id")
	}
	admin, err := c.Reading.Open()
	if err != nil {
		return nil, err
	}
	a := &Application{
		Admin: admin, Adm: cluster.NewAdmin(admin), Meter: Meter{show: c.Progress},
		id: c.ID, what: c.What, refused: c.Refused, reading: c.Reading, producing: c.Producing, workDir: c.WorkDir, log: c.Logger,
		patience: readPatience,
	}
	a.closes = append(a.closes, admin.Close)
	return a, nil
}

// Close closes all clients, lets workers in again, and deletes the stores.
func (a *Application) Close() {
	for i := len(a.closes) - 1; i >= 0; i-- {
		a.closes[i]()
	}
}

func (a *Application) refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %w", a.refused, wording.Errorf(format, args...))
}

// A store is filled and then read once in its order: a larger cache or memtable would not make it faster.
const (
	storeCacheBytes    = 16 << 20
	storeMemTableBytes = 8 << 20
)

// OpenStore opens an empty store in the work folder.
func (a *Application) OpenStore(name string) (*state.Store, error) {
	if a.dir == "" {
		dir, err := os.MkdirTemp(a.workDir, "statefun-"+a.what+"-")
		if err != nil {
			return nil, fmt.Errorf("make a folder for the rows: %w: name one that can be written with --work-dir", err)
		}
		a.dir = dir
		a.closes = append(a.closes, func() {
			for _, s := range a.stores {
				_ = s.Close() // its rows are thrown away
			}
			_ = os.RemoveAll(dir)
		})
	}
	s, err := state.Open(state.Options{
		Dir: filepath.Join(a.dir, name), ApplicationID: a.id, CacheBytes: storeCacheBytes, MemTableBytes: storeMemTableBytes, Logger: a.log,
	})
	if err != nil {
		return nil, err
	}
	a.stores = append(a.stores, s)
	return s, nil
}

// Package devregistry is the development registry: a schema registry in the process, beside the development broker.
//
// It has the part of Confluent's API that serializers use. It has no authentication, checks no compatibility and deletes nothing.
//
// Records name their schemas by id, so the schemas must last as long as the records: with the broker's data folder they are kept there.
package devregistry

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"
)

// headerTimeout ends connections that send no request.
const headerTimeout = 10 * time.Second

// Config says where the registry listens and what it keeps.
type Config struct {
	// Addr is the host:port to listen on; empty is a free port on loopback.
	Addr string
	// DataDir is the data folder of a running broker, whose lock keeps other registries out. Empty keeps the schemas in memory.
	DataDir string
	// Logger gets the address; nil is silence.
	Logger *slog.Logger
	// Listen takes the address; nil: the system does.
	Listen func(network, address string) (net.Listener, error)
}

// Registry is a running registry; Close ends it.
type Registry struct {
	addr    string
	server  *http.Server
	serving sync.WaitGroup
	file    string // empty: in memory

	mu   sync.Mutex
	kept contents
}

// Start listens and returns once clients can connect.
func Start(c Config) (*Registry, error) {
	log := cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	r := &Registry{}
	if err := r.load(c.DataDir); err != nil {
		return nil, fmt.Errorf("start the development registry: %w", err)
	}
	if c.Listen == nil {
		c.Listen = net.Listen
	}
	ln, err := c.Listen("tcp", cmp.Or(c.Addr, "127.0.0.1:0"))
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w: another program listens there; choose another port, or 0 for a free one", err)
	}
	if err != nil {
		return nil, fmt.Errorf("start the development registry: %w", err)
	}
	r.addr = ln.Addr().String()
	r.server = &http.Server{
		Handler:           http.NewCrossOriginProtection().Handler(r.paths()), // a web page must not register schemas through the user's browser
		ReadHeaderTimeout: headerTimeout, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
	r.serving.Go(func() { // Close waits for it
		if err := r.server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			log.Error("the development registry has stopped", "error", err)
		}
	})
	if !ln.Addr().(*net.TCPAddr).IP.IsLoopback() {
		log.Warn("the development registry has no authentication and listens beyond loopback", "address", r.addr)
	}
	log.Info("development registry started", "registry", r.addr)
	return r, nil
}

// Addr is the host:port listened on.
func (r *Registry) Addr() string { return r.addr }

// Close ends the registry.
func (r *Registry) Close() {
	_ = r.server.Close() // the error is that of a listener that is closed already
	r.serving.Wait()
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// developmentDialTimeout is how long a "dev" is given to take a connection. Mostly there is none, and nothing listens.
	developmentDialTimeout = 300 * time.Millisecond
	// developmentTimeout is how long it is given to answer, on a machine that may be busy.
	developmentTimeout = 5 * time.Second
)

// Each "dev" notes its admin address in a file, so that its user's other commands find it on whatever port it is. The file is the user's own:
// commands send a token there.

// notesFolder has the files; empty: this user has no place for them, as in some containers.
func notesFolder(lookupEnv func(string) (string, bool)) string {
	for _, place := range [][2]string{{"XDG_CACHE_HOME"}, {"LocalAppData"}, {"HOME", ".cache"}} {
		if folder, set := lookupEnv(place[0]); set && folder != "" {
			return filepath.Join(folder, place[1], "statefun-kafka", "dev")
		}
	}
	return ""
}

// noteDevelopment notes the admin address of this process until forget is called. Without the file only the default port is found.
func noteDevelopment(p *program, admin string) (forget func()) {
	folder := notesFolder(p.lookupEnv)
	if folder == "" {
		return func() {}
	}
	file := filepath.Join(folder, strconv.Itoa(os.Getpid()))
	err := os.MkdirAll(folder, 0o700)
	if err == nil {
		err = os.WriteFile(file, []byte(admin), 0o600)
	}
	if err != nil {
		p.log.Debug("other commands do not find this dev by themselves: give them --admin", "error", err)
	}
	return func() { _ = os.Remove(file) } // one that is left leads nowhere, and is removed by who looks
}

// developments are the admin addresses of those that run.
func developments(lookupEnv func(string) (string, bool)) (running []string) {
	folder := notesFolder(lookupEnv)
	if folder == "" {
		return nil
	}
	files, _ := os.ReadDir(folder) // mostly there is none
	for _, f := range files {
		file := filepath.Join(folder, f.Name())
		text, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		u, err := url.Parse(string(text))
		if err != nil || !listens(u.Host) {
			_ = os.Remove(file) // it was killed
			continue
		}
		running = append(running, string(text))
	}
	return running
}

// listens reports whether a process on this machine takes connections at an address.
func listens(address string) bool {
	conn, err := net.DialTimeout("tcp", address, developmentDialTimeout)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// localAdmin is the admin address of the worker on this machine: the usual one, or if nothing listens there that of the "dev" that runs.
func localAdmin(usual string, lookupEnv func(string) (string, bool)) (string, error) {
	if listens(usual) {
		return usual, nil
	}
	switch running := developments(lookupEnv); len(running) {
	case 0:
		return usual, nil
	case 1:
		return running[0], nil
	default:
		return "", fmt.Errorf("several applications run with dev on this machine: choose one with --admin %s", strings.Join(running, " or --admin "))
	}
}

// orDevelopment ends the errors of commands that find neither a module nor a "dev".
const orDevelopment = ", unless an application runs with dev on this machine"

// inUse is the module that "send" and "tail" mean: that of --module, on the broker of the "dev" that runs it, if there is one. Without
// --module and --brokers it is that of the only "dev" on this machine; nil: there is none.
func (m *moduleFlags) inUse(ctx context.Context, p *program) (*module.Module, error) {
	switch {
	case len(m.paths) == 0 && (len(m.brokers) > 0 || m.commandConfig != ""):
		return nil, nil
	case len(m.paths) == 0:
		return onlyDevelopment(ctx, p, m.applicationID)
	}
	mod, err := m.load(p)
	if err == nil && len(m.brokers) == 0 {
		return atDevelopment(ctx, p, mod)
	}
	return mod, err
}

// atDevelopment leads to the embedded broker and registry of a "dev" that runs the same application on this machine: who tries a module
// out means that one, and not the cluster whose address stands in the module.
func atDevelopment(ctx context.Context, p *program, m *module.Module) (*module.Module, error) {
	found, err := runningDevelopments(ctx, p)
	for _, running := range found { // the usual one first, if there are several
		if running.ID == m.Application.ID {
			p.useDevelopment(running)
			m = kafka.WithoutSecurity(m)
			m.Brokers = []string{running.DevelopmentBroker}
			return atRegistry(m, running.DevelopmentRegistry), nil
		}
	}
	return m, err
}

// onlyDevelopment is the module of the one "dev" that runs on this machine, on its embedded broker. Among several, the id of the application
// can choose.
func onlyDevelopment(ctx context.Context, p *program, id string) (*module.Module, error) {
	found, err := runningDevelopments(ctx, p)
	if id != "" {
		found = slices.DeleteFunc(found, func(a control.Application) bool { return a.ID != id })
	}
	switch len(found) {
	case 0:
		return nil, err
	case 1:
		p.useDevelopment(found[0])
		return moduleOf(found[0])
	}
	var brokers []string
	for _, a := range found {
		brokers = append(brokers, fmt.Sprintf("%s (%s)", a.DevelopmentBroker, a.ID))
	}
	return nil, usagef("several applications run with dev on this machine: choose one with --module, or one of these with --brokers: %s", strings.Join(brokers, ", "))
}

// moduleOf reads the module that a "dev" says it runs.
func moduleOf(running control.Application) (m *module.Module, err error) {
	folder, err := os.MkdirTemp("", "statefun-kafka-")
	if err != nil {
		return nil, fmt.Errorf("read the module of the running dev: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()
	file := filepath.Join(folder, "module.yaml")
	if err := os.WriteFile(file, []byte(running.Module), 0o600); err != nil {
		return nil, fmt.Errorf("read the module of the running dev: %w", err)
	}
	m, err = module.Load([]string{file}, module.Options{Lenient: true, Brokers: []string{running.DevelopmentBroker}, OneCluster: true})
	if err != nil {
		return nil, fmt.Errorf("read the module of the running dev, instead of which --module can be given: %w", err)
	}
	return atRegistry(kafka.WithoutSecurity(m), running.DevelopmentRegistry), nil
}

func (p *program) useDevelopment(running control.Application) {
	p.log.Info("using the broker of the running dev; another one is chosen with --brokers", "broker", running.DevelopmentBroker, "application", running.ID)
}

// runningDevelopments are the applications that run with "dev" on this machine, the one at the usual address first. If the environment names
// an admin address, only the one there counts.
//
// The error is of a "dev" that runs and does not answer. It may be the one that is meant, whose records must not go to the module's cluster.
func runningDevelopments(ctx context.Context, p *program) (found []control.Application, silent error) {
	var places []string
	chosen, _ := p.lookupEnv(variable("admin"))
	if base, err := (&adminFlags{url: chosen}).base(p.lookupEnv); err == nil {
		places = append(places, base)
	}
	noted := developments(p.lookupEnv)
	for _, base := range noted {
		if chosen == "" && !slices.Contains(places, base) {
			places = append(places, base)
		}
	}
	for _, base := range places {
		running, err := askDevelopment(ctx, base)
		known := func(a control.Application) bool { return a.DevelopmentBroker == running.DevelopmentBroker }
		switch {
		case err == nil && running.DevelopmentBroker != "" && !slices.ContainsFunc(found, known):
			found = append(found, *running)
		case errors.Is(err, context.DeadlineExceeded) && slices.Contains(noted, base):
			silent = fmt.Errorf("the dev at %s does not say within %v which application it runs: continue or end it, or choose a cluster with --brokers",
				base, developmentTimeout)
		}
	}
	return found, silent
}

// askDevelopment asks an admin address for its application. The error is context.DeadlineExceeded if something listens there, and is silent.
func askDevelopment(ctx context.Context, base string) (*control.Application, error) {
	ctx, cancel := context.WithTimeout(ctx, developmentTimeout)
	defer cancel()
	unreachable := time.AfterFunc(developmentDialTimeout, cancel)
	defer unreachable.Stop()
	connected := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { unreachable.Stop() }}
	running, err := client.New(client.Config{URL: base}).Application(httptrace.WithClientTrace(ctx, connected))
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return running, nil
}

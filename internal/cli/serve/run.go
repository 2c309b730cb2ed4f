// Package serve has the commands that run until they are stopped: run, dev and broker.
package serve

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/traces"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// stopTimeout limits the wait for a worker that was told to stop. It is below the ten seconds that supervisors are promised, and above the worker's
// own limit.
const stopTimeout = 9 * time.Second

// workerFlags are the flags for the worker that run and dev share.
type workerFlags struct {
	stateDir          string
	admin             adminServerFlags
	workerID          string
	acceptOffsetReset bool
	watch             bool
}

func (f *workerFlags) add(flags *pflag.FlagSet, stateDir, stateDirUsage string, watch bool) {
	flags.StringVar(&f.stateDir, "state-dir", stateDir, stateDirUsage)
	f.admin.add(flags)
	flags.BoolVar(&f.watch, "watch", watch, "read the module again when its files have changed, and apply the changes without a restart")
	flags.StringVar(&f.workerID, "worker-id", "", "unique name of this worker, which it keeps after a restart; default: a name stored in the state folder")
	flags.BoolVar(&f.acceptOffsetReset, "accept-offset-reset", false,
		"start even if the group's offsets were changed, unread records were deleted, or the changelog lost state")
}

// NewRun returns the command run.
func NewRun(p *cli.Program) *cobra.Command {
	var mod cli.ModuleFlags
	var flags workerFlags
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run a worker",
		Long: `Run a worker until Ctrl-C or SIGTERM.

The worker then commits finished work and leaves the consumer group. This takes less than ten seconds, because it does not wait for running
functions. A second signal ends it at once. Nothing is lost either way.

The workers of an application share its partitions. Each worker needs its own state folder.

With --watch, the worker applies changes of its module files. Otherwise use statefun-kafka reload, or SIGHUP.`,
		Example: `  statefun-kafka run --module module.yaml
  statefun-kafka run --module module.yaml --brokers kafka-1:9092,kafka-2:9092 --state-dir /var/lib/statefun --worker-id worker-0
  STATEFUN_MODULE=modules/ STATEFUN_ADMIN_ADDR=0.0.0.0:9090 statefun-kafka run`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			m, err := mod.Load(p)
			if err != nil {
				return err
			}
			return flags.run(cmd.Context(), p, &mod, worker.Config{Module: m, Brokers: m.Brokers, Reload: func() (*module.Module, error) { return mod.Read(p) }})
		},
	}
	mod.Add(cmd.Flags())
	mod.AddStrict(cmd.Flags())
	flags.add(cmd.Flags(), "./statefun-data", "folder for the worker's state, a copy of the changelog topic; can be deleted while the worker is stopped", false)
	return cmd
}

// run runs a worker with its admin server, which answers until the worker has ended.
func (f *workerFlags) run(ctx context.Context, p *cli.Program, mod *cli.ModuleFlags, c worker.Config) error {
	watch := newModuleWatcher(mod.Paths, f.watch, watchInterval, p.Log)
	c.StateDir, c.WorkerID, c.AcceptOffsetReset = f.stateDir, f.workerID, f.acceptOffsetReset
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	c.Logger, c.Registerer = p.Log, registry
	c.Dial, c.Listen, c.ClientOptions = p.Network.Dial, p.Network.Listen, p.Network.ClientOptions
	c.Tracer = traces.FromEnvironment(traces.Config{
		Application: c.Module.Application.ID, Version: p.Version, LookupEnv: p.LookupEnv, Logger: p.Log, Registerer: registry,
	})
	defer c.Tracer.Close(traces.ClosePatience)
	w, err := worker.New(c)
	if err != nil {
		return cli.AsUsage(err) // New opens nothing, so the flags or the module are wrong
	}
	server, err := f.admin.listen(p, w, registry)
	if err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	defer stop()
	serving, endServing := context.WithCancel(context.WithoutCancel(ctx))
	defer endServing()
	served, worked := make(chan error, 1), make(chan error, 1)
	go func() {
		err := server.Run(serving)
		stop() // without its admin server, nobody could monitor the worker
		served <- err
	}()
	go func() { worked <- w.Run(working) }()
	watch.worker = w.Control()
	go watch.run(working)
	err = awaitStop(working, worked, stopTimeout)
	endServing()
	return errors.Join(err, <-served)
}

// awaitStop returns the error from ended. Once ctx is done, it waits only for limit.
func awaitStop(ctx context.Context, ended <-chan error, limit time.Duration) error {
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case err := <-ended:
		return err
	case <-timer.C:
		return fmt.Errorf("the worker did not stop within %s, so the process ends now; nothing is lost, Kafka aborts the open transaction", limit)
	}
}

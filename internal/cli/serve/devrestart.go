package serve

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// runWorkers runs the worker of dev, and replaces it when backlogOrder or the HTTP egresses change, as the latter do with each new step
// of a workflow. A running worker cannot apply those changes, and a restart of dev would lose the records of its broker.
func (f *devFlags) runWorkers(ctx context.Context, p *cli.Program, c worker.Config) error {
	var before *module.Module // of the worker that was replaced
	for {
		replace, err := f.runWorker(ctx, p, c)
		switch {
		case ctx.Err() != nil, !replace && (err == nil || before == nil):
			return err
		case !replace:
			p.Log.Error("the worker has failed with the changed module, and starts again with the old one", "error", err)
			c.Module, before = before, nil
		case err != nil:
			return err
		default:
			changed, err := c.Reload()
			if err != nil {
				p.Log.Error("the module is not changed, the worker starts again with the old one", "problem", err)
				continue
			}
			c.Module, before = changed, c.Module
		}
	}
}

// runWorker runs one worker, and reports whether it has stopped in order to be replaced.
func (f *devFlags) runWorker(ctx context.Context, p *cli.Program, c worker.Config) (bool, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var replace atomic.Bool
	f.worker.restartsFor = func(changes []control.ModuleChange) bool {
		if !needsOnlyANewWorker(changes) {
			return false
		}
		p.Log.Info("steps, other HTTP egresses or backlogOrder have changed: the worker starts again, and keeps its state")
		replace.Store(true)
		stop()
		return true
	}
	err := f.worker.run(ctx, p, &f.module, c)
	return replace.Load(), err
}

// needsOnlyANewWorker reports whether changes are refused, and all of these are of HTTP egresses, of the drain that those ask for,
// of backlogOrder, or of a table's targets. The last two need all workers stopped, and dev has only one.
func needsOnlyANewWorker(changes []control.ModuleChange) bool {
	refused := slices.DeleteFunc(slices.Clone(changes), func(c control.ModuleChange) bool { return c.Refused == "" })
	return len(refused) > 0 && !slices.ContainsFunc(refused, func(c control.ModuleChange) bool {
		return !strings.HasPrefix(c.Part, "HTTP egress ") && c.Key != "drain" && c.Key != "backlogOrder" && !strings.HasPrefix(c.Key, "targets")
	})
}

// withPortOf returns HOST:PORT with the port of a URL that ends in one.
func withPortOf(address, url string) string {
	return address[:strings.LastIndex(address, ":")+1] + url[strings.LastIndex(url, ":")+1:]
}

package main

import (
	"context"
	"path/filepath"

	"github.com/statefun-kafka/statefun-kafka/test/chaos/audit"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// checkRestore lets one worker restore all partitions on an empty disk, and compares that disk with the folders that the run has left. It
// comes after the audit, because the worker would end transactions that were left open.
func (r *run) checkRestore(ctx context.Context, a audit.Application, folders []audit.Store) (rows int, err error) {
	f, s := r.fleet, r.fleet.slots[0]
	s.mu.Lock()
	defer s.mu.Unlock()
	s.folder = filepath.Join(r.dir, "state-restored")
	f.start(s)
	if s.worker == nil {
		return 0, context.Cause(ctx)
	}
	running, _ := wait.Poll(ctx, func() (float64, bool) {
		n, _ := s.worker.Metric("statefun_worker_partitions{", `stage="running"`)
		return n, n == partitions || !s.running()
	})
	if running != partitions {
		r.violate(string(audit.RuleRestore), "a worker on an empty disk runs %v of %d partitions; its log is %s", running, partitions, s.worker.Log)
	}
	f.stop(s)
	f.retire(s)
	a.Folders = map[string]string{s.name: s.folder}
	e, err := r.collect(ctx, a.CollectStores)
	if err != nil {
		return 0, err
	}
	report := audit.CheckRestore(e, folders)
	for _, v := range report.Violations {
		r.violate(string(v.Rule), "%s", v.Text)
	}
	return report.StoredRows, nil
}

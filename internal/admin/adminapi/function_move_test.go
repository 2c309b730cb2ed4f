package adminapi_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// restless has another owner for a partition after the first change of a function.
type restless struct {
	*controltest.Worker
	moved     bool
	restoring bool // the first partition, all the time
}

// ChangeFunction is control.Worker's.
func (r *restless) ChangeFunction(ctx context.Context, fn protocol.TypeName, c control.FunctionChange) (control.Committed, error) {
	r.moved = true
	return r.Worker.ChangeFunction(ctx, fn, c)
}

// Partitions is control.Worker's.
func (r *restless) Partitions(ctx context.Context) ([]control.Partition, error) {
	list, err := r.Worker.Partitions(ctx)
	switch {
	case len(list) == 0:
	case r.restoring:
		list[0].Stage = "restoring"
	case r.moved:
		list[0].Worker = "b"
	}
	return list, err
}

// A function is paused while a partition moves. Nobody may have paused it there, so nobody may be told that it is done.
func TestAFunctionIsNotPausedWhileAPartitionMoves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		a := app.Join("a", 0, 1)
		base := serve(t, a, adminapi.Config{Worker: &restless{Worker: a}}, access.Config{})
		if a := ask(t, "POST", base+"/functions/example/greeter/pause", ""); a.status != 503 ||
			!strings.Contains(a.body, "the partitions [0] have moved meanwhile") || a.header.Get("Retry-After") == "" {
			t.Errorf("while a partition moves: %d %s", a.status, a.body)
		}
		ask(t, "POST", base+"/functions/example/greeter/pause", "").into(t, new(adminapi.FunctionChanged))
	})
}

func TestAFunctionIsNotPausedInAPartitionThatIsRestored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := controltest.New(2).Join("a", 0, 1)
		base := serve(t, a, adminapi.Config{Worker: &restless{Worker: a, restoring: true}}, access.Config{})
		if a := ask(t, "POST", base+"/functions/example/greeter/pause", ""); a.status != 503 || !strings.Contains(a.body, "the partitions [0] do not run yet") {
			t.Errorf("while a partition is restored: %d %s", a.status, a.body)
		}
	})
}

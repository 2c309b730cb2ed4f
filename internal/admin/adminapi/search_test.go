package adminapi_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// staged has the partitions 1 and 2. The first is in its next stage at each look.
type staged struct {
	*controltest.Worker
	stages  []string
	looks   int
	loading []int32
}

func (s *staged) Partitions(context.Context) ([]control.Partition, error) {
	stage := s.stages[s.looks%len(s.stages)]
	s.looks++
	if stage == "unknown" {
		return nil, control.ErrNotRunning
	}
	return []control.Partition{{Partition: 1, Stage: stage}, {Partition: 2, Stage: "running"}}, nil
}

func (s *staged) Running(ctx context.Context) (map[int32]any, error) {
	all, err := s.Partitions(ctx)
	epochs := map[int32]any{}
	for _, p := range all {
		if strings.HasPrefix(p.Stage, "running") {
			epochs[p.Partition] = p.Stage
		}
	}
	return epochs, err
}

func (s *staged) OpenRequests(context.Context, control.RequestQuery) (control.RequestPage, error) {
	return control.RequestPage{Loading: s.loading}, nil
}

// besideStaged serves b, and returns the address of another worker, which has partition 0.
func besideStaged(t *testing.T, b *staged) string {
	app := controltest.New(3)
	b.Worker = app.Join("b", 1, 2)
	serve(t, b.Worker, adminapi.Config{Worker: b}, access.Config{})
	base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
	fill(app, 30)
	return base
}

func expectMissing(t *testing.T, url string, want ...int32) (found adminapi.AddressList) {
	t.Helper()
	ask(t, "GET", url, "").into(t, &found)
	var got []int32
	for _, m := range found.Missing {
		got = append(got, m.Partitions...)
	}
	if !slices.Equal(got, want) || found.Missing == nil || found.Searched != nil {
		t.Errorf("%s lacks %+v, want the partitions %v; searched: %v", url, found.Missing, want, found.Searched)
	}
	return found
}

func TestAListNamesThePartitionsThatHaveNotRunAllTheTime(t *testing.T) {
	t.Parallel()
	for stages, want := range map[string][]int32{
		"running": nil, "restoring": {1}, "restoring running": {1}, "running revoking": {1}, "running running-anew": {1}, "unknown": {1, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			t.Log(stages)
			base := besideStaged(t, &staged{stages: strings.Fields(stages)})
			expectMissing(t, base+"/functions", want...)
			expectMissing(t, base+"/requests", want...)
			found := expectMissing(t, base+"/addresses", want...)
			if len(want) < 2 && !slices.ContainsFunc(found.Addresses, func(a control.Address) bool { return a.Partition == 2 }) {
				t.Error("the list lacks the worker's other partition")
			}
		})
	}
}

func TestARequestMayBeInAPartitionThatStillLoadsItsRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		base := besideStaged(t, &staged{stages: []string{"running"}, loading: []int32{2}})
		expectMissing(t, base+"/requests", 2)
		if a := ask(t, "POST", base+"/requests/id/end", ""); a.status != http.StatusServiceUnavailable {
			t.Errorf("%d %s", a.status, a.body)
		}
	})
}

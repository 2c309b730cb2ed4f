package adminapi_test

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// hindered is a worker that something keeps from its work.
type hindered struct {
	*controltest.Worker
	by      []control.Hindrance
	noGroup bool // the brokers do not tell who is in the group
}

func (h hindered) Hindrances(context.Context) ([]control.Hindrance, error) { return h.by, nil }

func (h hindered) Workers(ctx context.Context) ([]control.Member, error) {
	if h.noGroup {
		return nil, control.ErrNoGroup
	}
	return h.Worker.Workers(ctx)
}

func TestTheStatusNamesWhatKeepsWorkersFromTheirWork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		status := func(h hindered) (found adminapi.Status) {
			t.Helper()
			ask(t, http.MethodGet, serve(t, h.Worker, adminapi.Config{Worker: h}, access.Config{})+"/status", "").into(t, &found)
			return found
		}
		since := time.Unix(5, 0).UTC()
		open := control.Hindrance{Kind: control.HindranceOpenTransaction, What: "records of topic in cannot be read", Since: &since, Advice: "start it again"}
		app := controltest.New(2)
		b := hindered{app.Join("b", 1), []control.Hindrance{open}, false}
		serve(t, b.Worker, adminapi.Config{Worker: b}, access.Config{})
		found := status(hindered{app.Join("a", 0), []control.Hindrance{open}, false})
		want := adminapi.Trouble{Kind: adminapi.TroubleOpenTransaction, What: open.What, Since: &since, Advice: open.Advice}
		if len(found.Troubles) != 1 || !reflect.DeepEqual(found.Troubles[0], want) || found.Healthy {
			t.Errorf("of two workers that read the topic: %+v", found.Troubles)
		}

		stranger := control.Hindrance{Kind: control.HindranceNotReady, What: "worker c is not ready", Why: "another consumer is in the group", Advice: "stop it"}
		for _, noGroup := range []bool{false, true} {
			found := status(hindered{app.Start("c"), []control.Hindrance{stranger}, noGroup})
			if !slices.ContainsFunc(found.Troubles, func(t adminapi.Trouble) bool {
				return t.Kind == adminapi.TroubleNotReady && t.What == stranger.What && t.Why == stranger.Why
			}) {
				t.Errorf("outside of the group, which is not told (%v): %+v", noGroup, found.Troubles)
			}
		}
	})
}

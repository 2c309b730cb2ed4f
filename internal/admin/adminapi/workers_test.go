package adminapi_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// withModule is a worker that runs a module of its own.
type withModule struct {
	*controltest.Worker
	text string
}

func (w withModule) Application(ctx context.Context) (control.Application, error) {
	a, err := w.Worker.Application(ctx)
	a.Module = w.text
	return a, err
}

func (w withModule) Module(ctx context.Context) (control.Module, error) {
	m, err := w.Worker.Module(ctx)
	m.Version, m.Template = w.text, w.text
	return m, err
}

const printedModule = `---
kind: statefun-kafka.v1/application
spec:
  id: shop
  brokers: one:9092
  recording:
    mask:
      - shop/Card
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/orders
  properties:
    - client.rack: east
  topics:
    - topic: orders
      targets:
        - shop/cart
---
kind: statefun-kafka.v1/http-ingress
spec:
  listen: "0.0.0.0:8080"
  wait: 30s
`

func TestTheStatusNamesTheKeysInWhichModulesDiffer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ from, to, version, want string }{
		{"8080", "8081", "", ""},
		{"one:9092", "two:9092", "", ""},
		{"east", "west", "", ""},
		{"  wait: 30s\n", "  wait: 30s\n  newKey: 5\n", "later", ""},
		{"targets:", "first: true\n      targets:", "", "topics.first of io.statefun.kafka.v1/ingress shop/orders"},
		{"30s", "5s", "later", "wait of statefun-kafka.v1/http-ingress"},
		{"    mask:\n      - shop/Card\n", "", "", "recording.mask of statefun-kafka.v1/application shop"},
		{"shop/cart", "shop/till", "", "topics.targets of io.statefun.kafka.v1/ingress shop/orders"},
	} {
		synctest.Test(t, func(t *testing.T) {
			app := controltest.New(1)
			owner, spare := app.Join("owner", 0), app.Join("spare")
			serve(t, spare, adminapi.Config{Worker: withModule{spare, strings.Replace(printedModule, c.from, c.to, 1)}, Version: c.version}, access.Config{})
			var found adminapi.Status
			ask(t, http.MethodGet, serve(t, owner, adminapi.Config{Worker: withModule{owner, printedModule}}, access.Config{})+"/status", "").into(t, &found)
			named := len(found.Troubles) == 1 && found.Troubles[0].Kind == adminapi.TroubleModulesDiffer && found.Troubles[0].Why == "they differ in "+c.want
			named = named && strings.HasPrefix(found.Troubles[0].Advice, "Finish the upgrade") == (c.version != "")
			if found.Healthy != (c.want == "") || !found.Healthy && !named {
				t.Errorf("%q for %q: %+v, want %q", c.to, c.from, found.Troubles, c.want)
			}
		})
	}
}

func TestWhatWorkersFindOfOneServiceIsAddedUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		var api string
		for i := range int32(2) {
			w := app.Join(string('a'+i), i)
			w.Services = []control.HTTPEgress{{Egress: "shop/bank", Troubles: []control.ServiceTrouble{
				{Reason: "unauthorized", Failed: true, Since: time.Unix(int64(9-i), 0), Requests: 15, Detail: "status 401", Advice: "Renew the token"},
			}}}
			api = serve(t, w, adminapi.Config{}, access.Config{})
		}
		var found adminapi.Status
		ask(t, http.MethodGet, api+"/status", "").into(t, &found)
		if len(found.Troubles) != 1 || found.Troubles[0].What != "30 requests have failed at HTTP egress shop/bank" || found.Troubles[0].Since.Unix() != 8 {
			t.Errorf("%+v", found.Troubles)
		}
	})
}

// mute is a worker that answers everything but the question for its problems.
type mute struct{ *controltest.Worker }

func (mute) Hindrances(context.Context) ([]control.Hindrance, error) {
	return nil, control.ErrNotRunning
}

func TestAWorkerThatAnswersInPartIsNotCalledWell(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		other := app.Join("b", 1)
		serve(t, other, adminapi.Config{Worker: mute{other}}, access.Config{})
		var found adminapi.Status
		ask(t, http.MethodGet, serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})+"/status", "").into(t, &found)
		if len(found.Troubles) != 1 || found.Troubles[0].Kind != adminapi.TroubleNoAnswer || strings.Contains(found.Troubles[0].Advice, "--admin-addr") {
			t.Errorf("%+v", found.Troubles)
		}
	})
}

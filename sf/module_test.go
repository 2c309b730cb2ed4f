package sf_test

import (
	"context"
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/sftest"
)

func planOf(t *testing.T, app *sf.App) *plan.App {
	t.Helper()
	p, err := sf.PlanOf(app)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// everything has each key that a module can get from the code.
func everything(options sf.Options) *sf.App {
	return sf.New("shop", options,
		sf.Service{
			Name: "bank", URL: "http://127.0.0.1:1/v1/", Headers: map[string]string{"X-Key": "k"}, KeyHeader: "X-Once", PerSecond: 5, Concurrent: 4,
			PerAddress: 2, Timeout: 1500 * time.Millisecond, MaxAttempts: 3, GiveUpAfter: 48 * time.Hour, MaxAnswerBytes: 2048, MaxWaiting: 1000,
		},
		sf.Func("order", Order{}, sf.Web[Item]{Headers: []string{"X-Tenant"}}, sf.In[Item]{Topic: "orders", IDField: "order.id"}, sf.TimesOut[Stock]{}),
		sf.Func("stock", Stock{}, sf.In[Restock]{Topic: "deliveries", IDHeader: "shop", SkipTombstones: true}),
		sf.Func("sales", Sales{}, sf.Windows[Item, Total]{Size: time.Minute, Add: (*Total).Add}),
		sf.Func("journal", Journal{}, sf.In[Placed]{Topic: "events", TypeHeader: "type", TypeValues: []string{"p"}, SkipOtherTypes: true},
			sf.In[Cancelled]{Topic: "events", TypeValues: []string{"c"}}, sf.In[sf.Tombstone]{Topic: "events"}),
		sf.Func("customer", Takes[*Customer]{}, sf.In[*Customer]{Topic: "customers", ValueFormat: sf.FormatDebezium, IDKeyField: "id", Table: true}),
		sf.Func("unique", Unique{}, sf.In[*Event]{Topic: "protos", KeyFormat: sf.FormatLong}),
		sf.Func("store", Takes[[]sf.Record[Item]]{}, sf.Batch[Item]{Topic: "rows", Size: 10, Wait: time.Second}),
		sf.Func("hook", Hook{}, sf.Web[sf.WebRequest]{Query: []string{"team"}, KeyHeader: "X-Delivery", Anonymous: true}),
		sf.Func("nightly", Takes[sf.Tick]{}, sf.Cron{Times: "30 2 * * *", Zone: "Europe/Berlin", Missed: sf.MissedAll}),
	)
}

func TestAWorkerTakesTheModuleAndFindsNoDifferenceToTheCode(t *testing.T) {
	all := sf.Options{BacklogOrder: sf.ByTime, Registry: "http://127.0.0.1:1", RegistryKeys: true, Origins: []string{"https://shop.example.com"}}
	for _, app := range []*sf.App{everything(sf.Options{BacklogOrder: sf.ByArrival}), everything(all)} {
		path := filepath.Join(t.TempDir(), "module.yaml")
		equal(t, os.WriteFile(path, planOf(t, app).Module(plan.DefaultAddresses), 0o600), nil)
		m, err := module.Load([]string{path}, module.Options{Strict: true})
		if err != nil {
			t.Fatal(err)
		}
		equal(t, m.Warnings, nil)
		handler, _, err := app.Handler(t.Context())
		equal(t, err, nil)
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, httptest.NewRequest("POST", "/", strings.NewReader(`{"declarations":1}`)))
		equal(t, answer.Header().Get("Statefun-Wiring"), m.Endpoints[0].Wiring)
		differences, err := m.Differences(&m.Endpoints[0], answer.Body.Bytes())
		equal(t, err, nil)
		equal(t, differences, nil)
	}
}

type closer func() error

func (c closer) Close() error { return c() }

type Connected struct {
	A   io.Closer      `dependency:"a"`
	B   io.Closer      `dependency:"b"`
	Out sf.Out[string] `topic:"${SF_TEST_TOPIC}"`
}

func (*Connected) Take(*sf.Context, Payment) error { return nil }

func TestOnlyOpenNeedsTheEnvironmentAndDependenciesCloseInReverse(t *testing.T) {
	var events []string
	var failure error
	dependency := func(name string, failure *error) sf.Part {
		return sf.Dependency(name, func(context.Context) (io.Closer, error) {
			events = append(events, "open "+name)
			return closer(func() error { events = append(events, "close "+name); return nil }), *failure
		})
	}
	app := sf.New("t", dependency("a", new(error)), dependency("b", &failure), sf.Func("f", Connected{}, payments))
	_, err := planOf(t, app).Open(t.Context())
	says(t, err, "SF_TEST_TOPIC is not set")
	t.Setenv("SF_TEST_TOPIC", "out")
	_, closeAll, _ := app.Functions(t.Context())
	equal(t, closeAll(), nil)
	failure = errors.New("refused")
	_, _, err = app.Functions(t.Context())
	says(t, err, "open the dependency b: refused")
	equal(t, events, []string{"open a", "open b", "close b", "close a", "open a", "open b", "close a"})
}

func TestAMiddlewareCannotHideAFailedHandler(t *testing.T) {
	for text, middleware := range map[string]sf.Middleware{
		"unknown": func(ctx *sf.Context, _ any, next func(*sf.Context) error) error { _ = next(ctx); return nil },
		"twice":   func(ctx *sf.Context, _ any, next func(*sf.Context) error) error { _ = next(ctx); return next(ctx) },
	} {
		k := sftest.New(t, sf.New("t", middleware, sf.Func("join", Join{}, sf.From[*Customer]{}, sf.From[Purchase]{})))
		says(t, k.Try(func() { k.Send("join", "c-1", Purchase{}) }), text)
	}
}

package adminapi_test

import (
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

func TestAllWorkersReadTheirModulesAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		a, b := app.Join("a", 0), app.Join("b", 1)
		app.Join("idle") // of a version that does not tell its address
		change := control.ModuleChange{Part: "endpoint shop/*", Key: "transport.call", Before: "2min", After: "30s"}
		a.Reloaded = control.Reloaded{Changes: []control.ModuleChange{change}}
		b.Reloaded = control.Reloaded{Problem: "module.yaml:3: unknown kind"}
		api := serve(t, a, adminapi.Config{}, access.Config{})
		serve(t, b, adminapi.Config{}, access.Config{})

		var list adminapi.ReloadList
		ask(t, http.MethodPost, api+"/module", "").into(t, &list)
		if len(list.Workers) != 2 || !list.Workers[0].Applied || list.Workers[0].Changes[0] != change ||
			list.Workers[1].Applied || list.Workers[1].Problem != b.Reloaded.Problem {
			t.Errorf("%+v", list.Workers)
		}
		if len(list.Missing) != 1 || list.Missing[0].Worker != "idle" {
			t.Errorf("missing is %+v", list.Missing)
		}
		ask(t, http.MethodPost, api+"/module?dryRun=true", "").into(t, &list)
		if list.Workers[0].Applied {
			t.Error("a dry run has changed the module")
		}
		var modules adminapi.ModuleList
		ask(t, http.MethodGet, api+"/module", "").into(t, &modules)
		if len(modules.Workers) != 2 || modules.Workers[1].Worker != "b" || modules.Workers[1].Version == "" {
			t.Errorf("%+v", modules)
		}
	})
}

func TestTheStatusTellsWhichWorkersRefuseTheirModules(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(3)
		var api string
		for i, refused := range []*control.ModuleRefusal{{Problem: "no id", Since: time.Unix(2, 0)}, {Problem: "no id", Since: time.Unix(1, 0)}, nil} {
			w := app.Join(string(rune('a'+i)), int32(i))
			w.Refused = refused
			api = serve(t, w, adminapi.Config{}, access.Config{})
		}
		var found adminapi.Status
		ask(t, http.MethodGet, api+"/status", "").into(t, &found)
		if len(found.Troubles) != 1 || found.Healthy {
			t.Fatalf("%+v", found)
		}
		if one := found.Troubles[0]; one.Kind != adminapi.TroubleModuleRefused ||
			!strings.Contains(one.What, "workers a, b continue") || one.Why != "no id" || !one.Since.Equal(time.Unix(1, 0)) {
			t.Errorf("%+v", one)
		}
	})
}

func TestTheStatusTellsOfAnEndpointThatRefusesEveryCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		w := app.Join("a", 0, 1)
		w.RefusesCalls = true
		var found adminapi.Status
		ask(t, http.MethodGet, serve(t, w, adminapi.Config{}, access.Config{})+"/status", "").into(t, &found)
		if len(found.Troubles) != 1 || found.Healthy || found.Troubles[0].Kind != adminapi.TroubleRefused || found.Troubles[0].Function != "example/*" ||
			!strings.Contains(found.Troubles[0].Why, "the pid 7") {
			t.Errorf("%+v", found)
		}
	})
}

func TestOnlyAnAdminMayChangeTheModule(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := serve(t, controltest.New(1).Join("a", 0), adminapi.Config{}, access.Config{Tokens: tokenFile(t)})
		if got := ask(t, http.MethodPost, api+"/module", "", "Authorization", "Bearer operate"); got.status != http.StatusForbidden {
			t.Errorf("status %d: %s", got.status, got.body)
		}
	})
}

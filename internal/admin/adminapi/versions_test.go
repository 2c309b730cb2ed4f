package adminapi_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/version"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

func TestTheStatusNamesAWorkerOfASkippedRelease(t *testing.T) {
	t.Parallel()
	for other, isTooOld := range map[string]bool{"v" + version.Previous: false, "v0.8.0": true, "development": true} {
		synctest.Test(t, func(t *testing.T) {
			app := controltest.New(1)
			owner, spare := app.Join("owner", 0), app.Join("spare")
			serve(t, spare, adminapi.Config{Version: other}, access.Config{})
			var found adminapi.Status
			ask(t, http.MethodGet, serve(t, owner, adminapi.Config{Version: version.Current()}, access.Config{})+"/status", "").into(t, &found)
			isNamed := len(found.Troubles) == 1 && found.Troubles[0].Kind == adminapi.TroubleOldWorker &&
				strings.Contains(found.Troubles[0].What, "worker spare") && strings.Contains(found.Troubles[0].Why, other)
			if found.Healthy == isTooOld || isNamed != isTooOld {
				t.Errorf("beside %s, the status is healthy: %t, with %+v", other, found.Healthy, found.Troubles)
			}
		})
	}
}

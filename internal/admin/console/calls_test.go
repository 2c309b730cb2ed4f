package console_test

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

func TestTheTableOfCallsHasTheEntriesOfMaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, w, at := shop("")
		app.Called(controltest.MapCall(at, time.Now().Add(-time.Minute)))
		_, table, _ := strings.Cut(serve(t, w, access.Config{}).get(t, "/address"+query(at)), "Recorded calls")
		text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(table, "")
		for _, want := range []string{"orders 3 read, 2 changed", "[7001] tea → coffee", "[7004] deleted", "[7002] was &lt;b&gt;milk", "[7003] was absent"} {
			if !strings.Contains(text, want) {
				t.Errorf("the table lacks %q: %s", want, text)
			}
		}
	})
}

package adminapi_test

import (
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// Each value has several faults, and each fault takes more memory than the value.
func TestABodyWithManyFaultsHasAShortAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		base := serve(t, controltest.New(1).Join("a", 0), adminapi.Config{}, access.Config{})
		many := func(n int) string { return "[" + strings.Repeat("{},", n) + "{}]" }
		fields := "{" + strings.Repeat(`"wrong":1,`, 100_000) + `"wrong":1}`
		for _, c := range []struct{ path, body, want string }{
			{"/states", `{"values": ` + many(100_000) + `}`, "2,000 states"},
			{"/states", `{"values": ` + many(2000) + `}`, "expected array length <= 2000"},
			{"/states", `{"values": ` + many(1999) + `}`, "more"},
			{"/operations", `{"action": "retry", "addresses": ` + many(100_000) + `}`, "1,000 addresses"},
			{"/operations", `{"action": "retry", "letters": ` + many(1000) + `}`, "expected array length <= 1000"},
			{pathOf(greeterAt("ada")) + "/send", fields, "too many values"},
		} {
			a := ask(t, "POST", base+c.path, c.body)
			if len(a.body) > 8<<10 {
				t.Errorf("%s: the answer to %.40s has %d bytes", c.path, c.body, len(a.body))
			} else if a.status != http.StatusUnprocessableEntity || !strings.Contains(a.body, c.want) {
				t.Errorf("%s: %.40s: %d %s, want %q", c.path, c.body, a.status, a.body, c.want)
			}
		}
	})
}

// Text of a value is not looked into.
func TestABodyMayHaveAValueOfManyCommas(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		text := strings.Repeat(`,[{\"\\`, 30_000)
		a := ask(t, "PUT", base+pathOf(greeterAt("ada"))+"/state/name", `{"type": "io.statefun.types/string", "text": "`+text+`"}`)
		if a.status != http.StatusOK {
			t.Errorf("%d %s", a.status, a.body)
		}
		ask(t, "POST", base+"/states", states(t, 2000)).into(t, &adminapi.StatesImported{})
	})
}

func TestTheManualSaysHowLargeABodyMayBe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		page, err := os.ReadFile("../../../docs/reference/limits.md")
		if err != nil {
			t.Fatal(err)
		}
		limit := regexp.MustCompile(`\| body of a request to the admin API \| (\d+) MiB .*; (\d+) MiB for an import`).FindSubmatch(page)
		if limit == nil {
			t.Fatal("docs/reference/limits.md does not say how large a body may be")
		}
		base := serve(t, controltest.New(1).Join("a", 0), adminapi.Config{}, access.Config{})
		for i, path := range []string{"/operations", "/states"} {
			most, _ := strconv.Atoi(string(limit[1+i]))
			for size, want := range map[int]int{most << 20: http.StatusBadRequest, most<<20 + 1: http.StatusRequestEntityTooLarge} {
				if a := ask(t, "POST", base+path, "?"+strings.Repeat(" ", size-1)); a.status != want {
					t.Errorf("a body of %d bytes for %s: status %d, want %d", size, path, a.status, want)
				}
			}
		}
	})
}

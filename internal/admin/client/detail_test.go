package client

import (
	"errors"
	"io"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestTheErrorsOfTheAPIArriveAsFields(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, _, c := serve(t)
		for path, want := range map[string]adminapi.Detail{
			"/nothing":           {},
			"/workers?newer=1":   {Parameter: "newer", Fault: "unknown query parameter"},
			"/addresses?limit=x": {Parameter: "limit", Fault: "invalid integer"},
		} {
			answer, err := memnet.HTTPClient().Get(c.base + adminapi.Prefix + path)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(answer.Body)
			answer.Body.Close()
			if e, _ := errors.AsType[*Error]((&Client{}).refused(answer, body)); e.Facts != want {
				t.Errorf("%s: %q is read as %+v", path, e.Detail, e.Facts)
			}
		}
	})
}

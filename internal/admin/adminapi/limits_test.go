package adminapi_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// busy is a worker whose changes wait until the test lets them go on.
type busy struct {
	control.Worker
	began, proceed chan struct{}
}

func (b busy) Change(ctx context.Context, at protocol.Address, c control.Change) (control.Committed, error) {
	b.began <- struct{}{}
	<-b.proceed
	return b.Worker.Change(ctx, at, c)
}

func TestChangesThatWaitLeavePlaceForReads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const most = 16
		app := controltest.New(1)
		w := app.Join("a", 0)
		b := busy{w, make(chan struct{}), make(chan struct{})}
		base := serve(t, w, adminapi.Config{Worker: b}, access.Config{})
		path := base + pathOf(greeterAt("ada"))
		var waiting sync.WaitGroup
		for range most {
			waiting.Go(func() {
				if a := ask(t, "POST", path+"/pause", ""); a.status != http.StatusOK {
					t.Errorf("%d %s", a.status, a.body)
				}
			})
		}
		for range most {
			<-b.began
		}
		if a := ask(t, "POST", path+"/pause", ""); a.status != http.StatusServiceUnavailable || a.header.Get("Retry-After") == "" {
			t.Errorf("one change too many: %d %s", a.status, a.body)
		}
		if a := ask(t, "GET", path, ""); a.status != http.StatusOK {
			t.Errorf("a read: %d %s", a.status, a.body)
		}
		close(b.proceed)
		waiting.Wait()
		if n := len(app.Changes()); n != most {
			t.Errorf("%d changes, want %d", n, most)
		}
	})
}

// lost is a worker whose brokers do not answer.
type lost struct{ control.Worker }

func (lost) Owner(ctx context.Context, _ protocol.Address) (control.Member, error) {
	<-ctx.Done()
	return control.Member{}, fmt.Errorf("%w: %w", control.ErrNoGroup, ctx.Err())
}

func (lost) Workers(ctx context.Context) ([]control.Member, error) {
	<-ctx.Done()
	return nil, fmt.Errorf("%w: %w", control.ErrNoGroup, ctx.Err())
}

// Without brokers nothing is changed, and 504 would leave that open.
func TestWithoutBrokersRequestsCanBeRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := controltest.New(1).Join("a", 0)
		base := serve(t, w, adminapi.Config{Worker: lost{w}}, access.Config{})
		var asking sync.WaitGroup
		for _, r := range [][2]string{{"POST", pathOf(greeterAt("ada")) + "/pause"}, {"GET", "/workers"}, {"GET", "/status"}} {
			asking.Go(func() {
				if a := ask(t, r[0], base+r[1], ""); a.status != http.StatusServiceUnavailable || a.header.Get("Retry-After") == "" {
					t.Errorf("%s: %d %s", r, a.status, a.body)
				}
			})
		}
		asking.Wait()
	})
}

// The machine of a worker may be gone without a word. What was never sent has changed nothing.
func TestAChangeThatWasNotSentCanBeRepeated(t *testing.T) {
	synctest.Test(t, testAChangeThatWasNotSentCanBeRepeated)
}

func testAChangeThatWasNotSentCanBeRepeated(t *testing.T) {
	app := controltest.New(1)
	app.Join("b", 0).Advertise("https://" + listen(t).address.String())
	base := serve(t, app.Join("a"), adminapi.Config{}, access.Config{})
	a := ask(t, "POST", base+pathOf(greeterAt("ada"))+"/pause", "")
	if a.status != http.StatusServiceUnavailable || a.header.Get("Retry-After") == "" || !strings.Contains(a.body, "nothing was changed") {
		t.Errorf("%d %s", a.status, a.body)
	}
}

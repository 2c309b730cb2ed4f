package httpout

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/steps"
)

// Nothing can stop a goroutine that ignores its context, so the operator has to learn of it.
func TestGoroutinesThatAreStuckInAllPlacesOfAStepAreATrouble(t *testing.T) {
	stepServer := &steps.Server{Logger: func() *slog.Logger { return slog.New(slog.DiscardHandler) }}
	withStep(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		stepServer.Serve(w, r, body)
	}, func(l *stepLab) {
		socket := make(chan struct{})
		defer close(socket)
		hang := func(context.Context) steps.Report { <-socket; return steps.Report{} }
		stepServer.Add(&steps.Step{
			Name: "charge", Timeout: time.Second, Concurrent: 3,
			Bind: func(*steps.Request) (func(context.Context) steps.Report, error) { return hang, nil },
		})
		for i := range 6 {
			l.send(fmt.Sprint(i), fmt.Sprintf(`{"json":{"step":"charge","key":"k%d"}}`, i))
			pass(40 * time.Second)
		}
		l.expect("refused attempts", l.counted(stepRefused), 3)
		if got := l.troubles(); !strings.Contains(got, "stuck in all of its places (concurrent=3): restart this process") {
			t.Errorf("the troubles are %q", got)
		}
	})
}

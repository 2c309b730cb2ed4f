// Package adminapi tries out the admin API from outside, by the OpenAPI document that it serves.
package adminapi

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// Schemathesis makes requests that the document allows and others that it does not, and compares the answers with it. Half of
// the addresses are another worker's.
func TestTheServerDoesWhatItsDocumentSays(t *testing.T) {
	python, err := sdks.Schemathesis(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	app := controltest.New(2)
	greeter := protocol.TypeName{Namespace: "example", Name: "greeter"}
	app.Send(protocol.Address{Type: greeter}, "example/raw", []byte("an empty id is possible")) // and no path can have it
	for i := range 30 {
		at := protocol.Address{Type: greeter, ID: fmt.Sprint(i)}
		app.Send(at, "example/raw", []byte("Ada"))
		app.SetState(at, "seen", "io.statefun.types/int", []byte{13, 3, 0, 0, 0})
		app.Delay(at, "token", time.Now().Add(time.Hour))
		app.Called(recording.Call{
			Head: recording.Head{Outcome: recording.Answered, Time: time.Now()}, Target: at,
			Inputs: []recording.Input{{Argument: protocol.AppendTypedValue(nil, "example/raw", []byte("Ada"))}},
			Answer: protocol.Answer{Mutations: []protocol.Mutation{{Name: "name", Type: "example/raw", Value: []byte("Ada")}}},
		})
	}
	var url string
	for i, name := range []string{"a", "b"} {
		url = serve(t, app.Join(name, int32(i)))
	}
	config, err := filepath.Abs("schemathesis.toml")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), python, "-m", "schemathesis.cli", "--config-file", config, "run", url+adminapi.Prefix+"/openapi.json",
		"--max-examples", "20", "--continue-on-failure", "--no-shrink", "--seed", "1", "--no-color")
	cmd.Dir = t.TempDir() // it keeps notes of what it has found
	cmd.Env = append(cmd.Environ(), "SCHEMATHESIS_HOOKS=hooks", "PYTHONPATH="+filepath.Dir(config), "PYTHONDONTWRITEBYTECODE=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if len(app.Changes()) == 0 {
		t.Error("no request has changed anything")
	}
}

func serve(t *testing.T, w *controltest.Worker) string {
	logger := slog.New(slog.NewTextHandler(t.Output(), nil))
	guard, err := access.New(access.Config{}, logger)
	if err != nil {
		t.Fatal(err)
	}
	api, err := adminapi.New(adminapi.Config{Worker: w, Access: guard, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(endingStreams(api))
	t.Cleanup(server.Close)
	w.Advertise(server.URL)
	return server.URL
}

// endingStreams ends each stream of events a moment after it has begun. Schemathesis would wait for its end.
func endingStreams(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == adminapi.Prefix+"/events" {
			ctx, end := context.WithCancel(r.Context())
			defer end()
			w, r = &stream{ResponseWriter: w, end: end}, r.WithContext(ctx)
		}
		api.ServeHTTP(w, r)
	})
}

// A stream has begun when it is flushed.
type stream struct {
	http.ResponseWriter
	end func()
}

// Unwrap is for http.ResponseController.
func (s *stream) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// FlushError is for http.ResponseController.
func (s *stream) FlushError() error {
	time.AfterFunc(500*time.Millisecond, s.end)
	return http.NewResponseController(s.ResponseWriter).Flush()
}

package main

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/sourcecontextpb"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// live is an application in memory behind the real admin API.
type live struct {
	*controltest.Application
	t      *testing.T
	worker *controltest.Worker
	url    string
}

func serveApplication(t *testing.T, a access.Config) *live {
	t.Helper()
	app := &live{Application: controltest.New(4), t: t}
	app.worker = app.Join("worker-0", 0, 1, 2, 3)
	app.url = serveWorker(t, app.worker, a)
	app.worker.Advertise(app.url)
	return app
}

// serveWorker serves the admin API of a worker until the test ends.
func serveWorker(t *testing.T, w control.Worker, a access.Config) string {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	guard, err := access.New(a, logger)
	if err != nil {
		t.Fatal(err)
	}
	api, err := adminapi.New(adminapi.Config{Worker: w, Access: guard, Logger: logger, Dial: memnet.Dial,
		Masked: []string{"secret*"}, Descriptors: []string{describedTypes(t)}})
	if err != nil {
		t.Fatal(err)
	}
	return serveHTTP(t, api).URL
}

// describedTypes is a descriptor set with the message google.protobuf.SourceContext.
func describedTypes(t *testing.T) string {
	t.Helper()
	set, err := proto.Marshal(&descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{
		protodesc.ToFileDescriptorProto(sourcecontextpb.File_google_protobuf_source_context_proto)}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "types.binpb")
	if err := os.WriteFile(file, set, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// run runs a command against the application.
func (a *live) run(want int, args ...string) (out, err string) {
	a.t.Helper()
	return run(a.t, want, append(args, "--admin", a.url))
}

// runJSON is run for scripts: it reads the one document that the command prints.
func (a *live) runJSON(want int, args ...string) map[string]any {
	a.t.Helper()
	out, _ := a.run(want, append(args, "--output", "json")...)
	return document(a.t, out)
}

// document reads an output that has to be one JSON document and nothing else.
func document(t *testing.T, out string) map[string]any {
	t.Helper()
	var found map[string]any
	if err := json.Unmarshal([]byte(out), &found); err != nil {
		t.Fatalf("the output is not one JSON document: %v\n%s", err, out)
	}
	return found
}

func cart(id string) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: id}
}

// encoded is a value as a function stores it.
func encoded(t *testing.T, typename, text string) []byte {
	t.Helper()
	b, err := values.Encode(typename, text)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (a *live) sendText(id, text string) {
	a.t.Helper()
	a.Send(cart(id), values.String, encoded(a.t, values.String, text))
}

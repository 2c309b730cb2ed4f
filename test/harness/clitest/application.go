package clitest

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/sourcecontextpb"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// Application is an application in memory behind the real admin API.
type Application struct {
	*controltest.Application
	T      *testing.T
	Worker *controltest.Worker
	URL    string
}

// ServeApplication serves an application with four partitions and one worker until the test ends.
func ServeApplication(t *testing.T, a access.Config) *Application {
	t.Helper()
	app := &Application{Application: controltest.New(4), T: t}
	app.Worker = app.Join("worker-0", 0, 1, 2, 3)
	app.URL = ServeWorker(t, app.Worker, a)
	app.Worker.Advertise(app.URL)
	return app
}

// ServeWorker serves the admin API of a worker until the test ends.
func ServeWorker(t *testing.T, w control.Worker, a access.Config) string {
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
	return ServeHTTP(t, api).URL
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

// Run runs a command against the application.
func (a *Application) Run(want int, args ...string) (out, err string) {
	a.T.Helper()
	return Run(a.T, want, append(args, "--admin", a.URL))
}

// RunJSON is Run for scripts: it reads the one document that the command prints.
func (a *Application) RunJSON(want int, args ...string) map[string]any {
	a.T.Helper()
	out, _ := a.Run(want, append(args, "--output", "json")...)
	return Document(a.T, out)
}

// Cart returns an address of the function shop/cart.
func Cart(id string) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "shop", Name: "cart"}, ID: id}
}

// Encoded is a value as a function stores it.
func Encoded(t *testing.T, typename, text string) []byte {
	t.Helper()
	b, err := values.Encode(typename, text)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// SendText sends a string to a cart.
func (a *Application) SendText(id, text string) {
	a.T.Helper()
	a.Send(Cart(id), values.String, Encoded(a.T, values.String, text))
}

// CartAnswer writes a text to the state cart.
func CartAnswer(text string) protocol.Answer {
	return protocol.Answer{Mutations: []protocol.Mutation{{Name: "cart", Type: "shop/Cart", Value: []byte(text)}}}
}

// EchoCall returns a recorded call of a cart that has written the text before, and whose message is the text now.
func EchoCall(id, before, now string, ago time.Duration) recording.Call {
	return recording.Call{
		Head: recording.Head{Outcome: recording.Answered, Time: time.Now().Add(-ago)}, Target: Cart(id),
		Inputs: []recording.Input{{Argument: protocol.AppendTypedValue(nil, "shop/Order", []byte(now))}}, Answer: CartAnswer(before),
	}
}

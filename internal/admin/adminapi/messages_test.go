package adminapi_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/sourcecontextpb"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// A worker with descriptor sets shows and takes protobuf messages as JSON, in state and as messages that are sent.
func TestProtobufMessagesAreJSON(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		set, err := proto.Marshal(&descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{
			protodesc.ToFileDescriptorProto(sourcecontextpb.File_google_protobuf_source_context_proto)}})
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(t.TempDir(), "types.binpb")
		if err := os.WriteFile(file, set, 0o600); err != nil {
			t.Fatal(err)
		}
		const typename = "type.googleapis.com/google.protobuf.SourceContext"
		app := controltest.New(1)
		base := serve(t, app.Join("a", 0), adminapi.Config{Descriptors: []string{file}}, access.Config{})
		ada := greeterAt("ada")
		app.SetState(ada, "from", typename, []byte("\x0a\x03Ada"))
		path := base + pathOf(ada)
		show := func(want string) {
			t.Helper()
			var v control.StateValue
			if ask(t, "GET", path+"/state/from", "").into(t, &v); v.Value.Text != want {
				t.Errorf("it is shown as %s, want %s", v.Value.Text, want)
			}
		}
		show(`{"fileName":"Ada"}`)
		ask(t, "PUT", path+"/state/from", `{"text": "{\"fileName\": \"Bea\"}"}`).into(t, new(control.Committed))
		show(`{"fileName":"Bea"}`)
		if a := ask(t, "PUT", path+"/state/from", `{"text": "{\"name\": \"Bea\"}"}`); a.status != 422 || !strings.Contains(plain(a), `unknown field "name"`) {
			t.Errorf("%d %s", a.status, a.body)
		}
		ask(t, "POST", path+"/send", `{"type": "`+typename+`", "text": "{\"fileName\": \"Cleo\"}"}`).into(t, new(control.Committed))
		var inputs adminapi.InputList
		if ask(t, "GET", path+"/inputs", "").into(t, &inputs); len(inputs.Inputs) != 1 || inputs.Inputs[0].Value.Text != `{"fileName":"Cleo"}` {
			t.Errorf("%+v", inputs)
		}
	})
}

func TestAFileThatIsNoDescriptorSetIsNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "shop.proto")
		if err := os.WriteFile(file, []byte("message Cart {}"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{file, file + ".missing"} {
			if _, err := adminapi.New(adminapi.Config{Descriptors: []string{path}, Logger: slog.New(slog.DiscardHandler)}); err == nil ||
				!strings.Contains(err.Error(), path) {
				t.Errorf("%v", err)
			}
		}
	})
}

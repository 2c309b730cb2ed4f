package adminapi_test

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// Any text is an id, and namespaces have slashes. Two workers share the addresses, so half of the requests are forwarded.
func TestEveryNameFitsIntoAPath(t *testing.T) { synctest.Test(t, testEveryNameFitsIntoAPath) }

func testEveryNameFitsIntoAPath(t *testing.T) {
	app := controltest.New(2)
	base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
	serve(t, app.Join("b", 1), adminapi.Config{}, access.Config{})
	for _, name := range []string{"", "ada", "a/b", "/", "//", "100%", "%2F", "a b+c", ".", "..", "../..", "ä€😀", "state", "a?b#c", "a\nb", "\x00", `"\`, "a;b=c", "%zz"} {
		for _, at := range []protocol.Address{greeterAt(name), {Type: protocol.TypeName{Namespace: "com.example/" + name, Name: "greeter"}, ID: "ada"}} {
			var found control.Address
			ask(t, "GET", base+pathOf(at), "").into(t, &found)
			if found.Function != at.Type.String() || found.ID != at.ID {
				t.Fatalf("%q is found as %q %q", at, found.Function, found.ID)
			}
			state := base + pathOf(at) + "/state/" + url.PathEscape(name)
			if name == "" || name == "." || name == ".." {
				state = base + pathOf(at) + "/state/seen"
			}
			ask(t, "PUT", state, `{"type": "io.statefun.types/int", "text": "3"}`).into(t, new(control.Committed))
			var value control.StateValue
			ask(t, "GET", state, "").into(t, &value)
			if value.Value.Text != "3" {
				t.Fatalf("%q has the state %+v", at, value)
			}
		}
	}
}

func TestAnIDCanBeGivenInTheQuery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		for _, id := range []string{"", "..", "a/b"} {
			var found control.Address
			ask(t, "GET", base+"/addresses/example/greeter/-?id="+url.QueryEscape(id), "").into(t, &found)
			if found.ID != id {
				t.Errorf("found %q, want %q", found.ID, id)
			}
		}
	})
}

func TestStateIsReadAndWritten(t *testing.T) { synctest.Test(t, testStateIsReadAndWritten) }

func testStateIsReadAndWritten(t *testing.T) {
	app := controltest.New(1)
	base := serve(t, app.Join("a", 0), adminapi.Config{Masked: []string{"secret*"}}, access.Config{})
	ada := greeterAt("ada")
	app.SetState(ada, "seen", "io.statefun.types/int", []byte("\x0d\x03\x00\x00\x00"))
	app.SetState(ada, "profile", "example/profile", []byte(`{"a":1}`))
	app.SetState(ada, "raw", "example/raw", []byte{0xff, 0})
	app.SetState(ada, "secret-key", "io.statefun.types/string", []byte("\x0a\x03Ada"))
	path := base + pathOf(ada) + "/state"

	var list adminapi.StateList
	ask(t, "GET", path, "").into(t, &list)
	texts := map[string]string{}
	for _, v := range list.State {
		texts[v.Name] = v.Value.Text
		if masked := v.Name == "secret-key"; masked != (v.Value.Bytes == nil) || masked != (v.ETag == "") || v.Value.Size == 0 {
			t.Errorf("%+v", v)
		}
	}
	if texts["seen"] != "3" || texts["profile"] != `{"a":1}` || texts["raw"] != "" || texts["secret-key"] != "" {
		t.Errorf("texts %v", texts)
	}

	first := ask(t, "GET", path+"/seen", "")
	tag := first.header.Get("ETag")
	tests := []struct {
		name, method, state, match, body string
		status                           int
		says                             string
	}{
		{"another value", "PUT", "seen", `"feed"`, `{"text": "4"}`, 412, "If-Match"},
		{"type as it is", "PUT", "seen", tag, `{"text": "4"}`, 200, "set-state"},
		{"changed since", "PUT", "seen", tag, `{"text": "5"}`, 412, "changed in the meantime"},
		{"not of the type", "PUT", "seen", "", `{"text": "four"}`, 422, `"four" is not a valid io.statefun.types/int`},
		{"bytes", "PUT", "raw", "*", `{"bytes": "/wA="}`, 200, ""},
		{"bytes that are none", "PUT", "raw", "", `{"bytes": "***"}`, 422, "body"},
		{"neither", "PUT", "raw", "", `{"type": "example/raw"}`, 422, `either "text" or "bytes"`},
		{"both", "PUT", "raw", "", `{"text": "a", "bytes": "YQ=="}`, 422, `either "text" or "bytes"`},
		{"new without a type", "PUT", "new", "", `{"text": "a"}`, 422, "needs its type"},
		{"misspelled", "PUT", "raw", "", `{"txt": "a"}`, 422, "txt"},
		{"no JSON", "PUT", "raw", "", `{`, 400, "body"},
		{"no body", "PUT", "raw", "", ``, 400, "body"},
		{"two ETags", "PUT", "raw", `"a", "b"`, `{"text": "a"}`, 422, "one ETag"},
		{"guess at a masked value", "PUT", "secret-key", `"feed"`, `{"text": "a"}`, 422, "masked"},
		{"masked", "PUT", "secret-key", "*", `{"text": "a"}`, 200, ""},
		{"unknown", "DELETE", "nothing", "", "", 404, `address "example/greeter/ada"`},
		{"delete", "DELETE", "profile", "", "", 200, ""},
	}
	for _, tt := range tests {
		header := []string{"Content-Type", "application/json"}
		if tt.match != "" {
			header = append(header, "If-Match", tt.match)
		}
		if a := ask(t, tt.method, path+"/"+tt.state, tt.body, header...); a.status != tt.status || !strings.Contains(plain(a), tt.says) {
			t.Errorf("%s: status %d, want %d with %q: %s", tt.name, a.status, tt.status, tt.says, a.body)
		}
	}
	if a := ask(t, "GET", path+"/profile", ""); a.status != 404 {
		t.Errorf("after it was deleted: %d %s", a.status, a.body)
	}
}

// plain is an answer without the escapes of JSON in its detail.
func plain(a answer) string {
	var problem struct{ Detail string }
	if a.status == http.StatusOK || json.Unmarshal([]byte(a.body), &problem) != nil {
		return a.body
	}
	return problem.Detail
}

func TestAnAddressIsChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		ada := greeterAt("ada")
		app.Fail(ada, "it is broken")
		app.Delay(ada, "to/ken", time.Now().Add(time.Hour))
		path := base + pathOf(ada)
		steps := []struct {
			method, path, body string
			status             int
			address            control.Status
		}{
			{"POST", "/retry?dryRun=true", "", 200, control.StatusFailing},
			{"POST", "/retry?dryRun", "", 422, control.StatusFailing},
			{"POST", "/retry?dryrun=true", "", 422, control.StatusFailing},
			{"POST", "/retry", "", 200, control.StatusIdle},
			{"POST", "/retry", "", 404, control.StatusIdle},
			{"POST", "/send", `{"text": "Ada"}`, 422, control.StatusIdle},
			{"POST", "/send?abandon=true", `{"type": "io.statefun.types/string", "text": "Ada"}`, 200, control.StatusWaiting},
			{"POST", "/pause", "", 200, control.StatusPaused},
			{"POST", "/resume", "", 200, control.StatusWaiting},
			{"POST", "/skip", "", 200, control.StatusIdle},
			{"DELETE", "/timers/other", "", 404, control.StatusIdle},
			{"DELETE", "/timers/to%2Fken", "", 200, control.StatusIdle},
		}
		for _, step := range steps {
			if a := ask(t, step.method, path+step.path, step.body); a.status != step.status {
				t.Fatalf("%s %s: status %d, want %d: %s", step.method, step.path, a.status, step.status, a.body)
			}
			var now control.Address
			ask(t, "GET", path, "").into(t, &now)
			if now.Status != step.address {
				t.Fatalf("after %s %s: %s, want %s", step.method, step.path, now.Status, step.address)
			}
		}
		for _, made := range app.Changes() {
			if made.Change.Caller != "local" || !strings.HasPrefix(made.Change.From, "127.0.0.1:") || made.Change.Abandon != (made.Change.Action == control.ActionSend) {
				t.Errorf("%+v", made.Change)
			}
		}
	})
}

func TestListsOfAnAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		ada := greeterAt("ada")
		large := make([]byte, 3<<20)
		for range 3 {
			app.Send(ada, "example/raw", large)
			app.Delay(ada, "token", time.Now().Add(time.Hour))
		}
		var inputs adminapi.InputList
		ask(t, "GET", base+pathOf(ada)+"/inputs?limit=2", "").into(t, &inputs)
		if len(inputs.Inputs) != 2 || !inputs.More || inputs.Inputs[1].Sequence != 1 {
			t.Errorf("%d inputs, more: %v", len(inputs.Inputs), inputs.More)
		}
		if first, second := inputs.Inputs[0].Value, inputs.Inputs[1].Value; len(first.Bytes) != len(large) || second.Bytes != nil || second.Size != len(large) {
			t.Errorf("an answer has %d and %d bytes of values", len(first.Bytes), len(second.Bytes))
		}
		var timers adminapi.TimerList
		ask(t, "GET", base+pathOf(ada)+"/timers", "").into(t, &timers)
		if len(timers.Timers) != 3 || timers.More {
			t.Errorf("%+v", timers)
		}
		if a := ask(t, "GET", base+pathOf(ada)+"/inputs?limit=1001", ""); a.status != 422 || !strings.Contains(a.body, "1000") {
			t.Errorf("limit 1001: %d %s", a.status, a.body)
		}
	})
}

// Worker a owns the address b, and forwards what is for ada.
func TestABodyThatIsTooLarge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		serve(t, app.Join("b", 1), adminapi.Config{}, access.Config{})
		for _, id := range []string{"b", "ada"} {
			for size, status := range map[int]int{3<<20 - 100: 200, 3 << 20: 413} {
				text := base64.StdEncoding.EncodeToString(make([]byte, size))
				if a := ask(t, "POST", base+pathOf(greeterAt(id))+"/send", `{"type": "example/raw", "bytes": "`+text+`"}`); a.status != status {
					t.Errorf("%d bytes: status %d, want %d: %.300s", size, a.status, status, a.body)
				}
			}
		}
	})
}

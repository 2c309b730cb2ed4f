package adminapi_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// states is a request for as many values.
func states(t *testing.T, n int) string {
	t.Helper()
	var all adminapi.NewStates
	for i := range n {
		all.Values = append(all.Values, adminapi.NewState{Function: "example/greeter", ID: fmt.Sprint("user-", i),
			State: "seen", Type: "io.statefun.types/int", Bytes: []byte{13, byte(i), 0, 0, 0}})
	}
	text, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestStatesGoToTheirWorkers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, a, b := two(t)
		app.Call(greeterAt("user-3"), true)
		app.SetState(greeterAt("user-4"), "seen", "example/other", nil)
		var done adminapi.StatesImported
		ask(t, "POST", a+"/states?dryRun=true", states(t, 100)).into(t, &done)
		if done.Written != 99 || len(done.Left) != 1 || len(done.Workers) != 0 || len(app.Changes()) != 0 {
			t.Errorf("a dry run: %+v, and %d changes", done, len(app.Changes()))
		}
		for _, base := range []string{a, b} {
			ask(t, "POST", base+"/states", states(t, 100)).into(t, &done)
			if done.Written != 98 || len(done.Left) != 2 || len(done.Workers) != 2 || done.Workers[0].Worker == done.Workers[1].Worker {
				t.Fatalf("%+v", done)
			}
			if busy, wrong := done.Left[0], done.Left[1]; busy.Index != 3 ||
				busy.Status != http.StatusConflict || wrong.Index != 4 || wrong.Status != http.StatusUnprocessableEntity {
				t.Errorf("%+v", done.Left)
			}
		}
		made := app.Changes()
		if len(made) != 2*98 {
			t.Fatalf("%d values were written", len(made))
		}
		for _, m := range made {
			if want := fmt.Sprint("user-", m.Change.Value[1]); m.Address.ID != want || m.Change.Caller != "local" || !strings.HasPrefix(m.Change.From, "127.0.0.1:") {
				t.Errorf("%+v, want %s", m, want)
			}
		}
	})
}

func TestStatesThatCannotBeWrittenNowAreNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(3)
		a := app.Join("a", 0)
		base := serve(t, a, adminapi.Config{}, access.Config{})
		b := app.Join("b", 1)
		serve(t, b, adminapi.Config{}, access.Config{})
		b.Err = control.ErrNotWritten
		var done adminapi.StatesImported
		ask(t, "POST", base+"/states", states(t, 90)).into(t, &done)
		if done.Written == 0 || done.Written+len(done.Left) != 90 || len(done.Workers) != 1 {
			t.Fatalf("%+v", done)
		}
		reasons := map[string]bool{}
		for _, l := range done.Left {
			if reasons[l.Reason] = true; l.Status != http.StatusServiceUnavailable {
				t.Errorf("%+v", l)
			}
		}
		if len(reasons) != 2 { // one worker cannot write, and nobody has the third partition
			t.Errorf("the reasons are %v", reasons)
		}
	})
}

func TestAnEntryGoesToItsWorkerWithItsEmptyKeyAndARefusalComesBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		app.Join("b", 1).Advertise(start(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), `"key":""`) {
				t.Errorf("without its empty key, the worker would store the entry as a state: %s", body)
			}
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusUnprocessableEntity)
			fmt.Fprint(w, `{"title": "Unprocessable Entity", "status": 422, "detail": "it does not fit"}`)
		})))
		a := ask(t, "POST", base+"/states", strings.ReplaceAll(states(t, 20), `"type"`, `"key":"","type"`))
		if a.status != http.StatusUnprocessableEntity || !strings.Contains(a.body, "worker b: it does not fit") {
			t.Errorf("%d %s", a.status, a.body)
		}
	})
}

func TestStatesAreChecked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, a, _ := two(t)
		value := `{"function": "example/greeter", "id": "", "state": "seen", "type": "example/raw", "bytes": "", "expires": "` + time.Now().Format(time.RFC3339) + `"}`
		for body, want := range map[string]int{
			`{"values": [` + value + `]}`: 200, `{"values": []}`: 200, `{}`: 422, `{"values": [{"function": "example/greeter", "id": "ada"}]}`: 422,
			`{"values": [` + strings.Replace(value, `"bytes": ""`, `"bytes": "%"`, 1) + `]}`:       422,
			`{"values": [` + strings.Replace(value, `"expires"`, `"expire"`, 1) + `]}`:             422,
			`{"values": [` + strings.TrimSuffix(strings.Repeat(value+",", 2001), ",") + `]}`:       422,
			`{"values": [` + strings.Replace(value, `example/greeter`, `greeter`, 1) + `]}`:        422,
			`{"values": [` + strings.Replace(value, `"id": ""`, `"id": "a/b ü", "x": 1`, 1) + `]}`: 422,
		} {
			if answer := ask(t, "POST", a+"/states", body); answer.status != want {
				t.Errorf("%.200s: %d %.300s, want %d", body, answer.status, answer.body, want)
			}
		}
	})
}

// A state under such a name could be written and exported, but no file with it could be imported.
func TestStatesNeedAFunctionThatCanExist(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, a, _ := two(t)
		for _, name := range []string{"example/", "example/greeter/", "example/greeter/old"} {
			body := fmt.Sprintf(`{"values": [{"function": %q, "id": "ada", "state": "n", "type": "a/b", "bytes": ""}]}`, name)
			if answer := ask(t, "POST", a+"/states", body); answer.status != http.StatusUnprocessableEntity || len(app.Changes()) > 0 {
				t.Errorf("%s: %d %s", name, answer.status, answer.body)
			}
		}
	})
}

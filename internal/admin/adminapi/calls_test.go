package adminapi_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// greeting is a call of ada that has a name everywhere: in its input, in a state, and in all that it sends.
func greeting(at time.Time, before, name string) recording.Call {
	ada, text := greeterAt("ada"), protocol.AppendTypedValue(nil, "example/text", []byte(name))
	var record []byte
	for field, value := range []string{name, name, "mails"} { // key, value, topic
		record = protowire.AppendString(protowire.AppendTag(record, protowire.Number(field+1), protowire.BytesType), value)
	}
	return recording.Call{
		Head: recording.Head{Outcome: recording.Answered, Time: at}, Target: ada,
		States: []protocol.StateValue{{Name: "name", Type: "example/text", Value: []byte(before), Present: before != ""}},
		Inputs: []recording.Input{{Argument: text, Origin: &recording.Origin{Topic: "names", Offset: 7}}},
		Answer: protocol.Answer{
			Mutations: []protocol.Mutation{{Name: "name", Type: "example/text", Value: []byte(name)}},
			Messages:  []protocol.Message{{Target: ada, Argument: text}}, Delayed: []protocol.DelayedMessage{{Target: ada, Argument: text, Delay: time.Minute}},
			Egresses: []protocol.EgressMessage{{Egress: greeter, Argument: protocol.AppendTypedValue(nil, protocol.KafkaProducerRecordType, record)}},
		},
	}
}

func failedGreeting(at time.Time, name string) recording.Call {
	c := greeting(at, name, name)
	c.Outcome, c.Note, c.Answer = recording.Failed, "call http://localhost:8000/: status: status 500: there is no user "+name, protocol.Answer{}
	return c
}

func minutesAgo(n int) time.Time { return time.Now().UTC().Add(-time.Duration(n) * time.Minute) }

func TestAnyWorkerListsCallsAndTheOwnerRevertsThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		api := serve(t, app.Join("a"), adminapi.Config{}, access.Config{})
		serve(t, app.Join("b", 0), adminapi.Config{}, access.Config{})
		ada := api + pathOf(greeterAt("ada"))
		if a := ask(t, "GET", ada+"/calls", ""); a.status != http.StatusNotFound || !strings.Contains(a.body, "recording is off") {
			t.Errorf("without a recording: %d %s", a.status, a.body)
		}
		app.Called(greeting(minutesAgo(9), "", "Ada"), greeting(minutesAgo(7), "Ada", "Eve"), failedGreeting(minutesAgo(5), "Eve"))
		var first, second, wrote adminapi.CallList
		ask(t, "GET", ada+"/calls?outcome=answered&limit=1", "").into(t, &first)
		ask(t, "GET", ada+"/calls?outcome=answered&limit=1&cursor="+first.Cursor, "").into(t, &second)
		c := first.Calls[0]
		if s := c.State[0]; s.Before.Text != "Ada" || s.After.Text != "Eve" || c.Inputs[0].Origin.Offset != 7 || len(c.Sent) != 3 || c.Sent[2].Key != "Eve" {
			t.Errorf("the newest answered call is %+v", c)
		}
		if len(second.Calls) != 1 || second.Cursor != "" || len(second.Gaps) != 1 || second.Gaps[0].Kind != control.GapBeginning {
			t.Errorf("the last page is %+v", second)
		}
		if ask(t, "GET", api+"/calls?wrote=mails&key=Ada", "").into(t, &wrote); len(wrote.Calls) != 1 || !wrote.Calls[0].Time.Equal(minutesAgo(9)) {
			t.Errorf("the record is of %+v", wrote.Calls)
		}
		for path, status := range map[string]int{
			"GET /state?at=" + minutesAgo(10).Format(time.RFC3339): 409, "GET /state?at=0001-01-01T00:00:00Z": 409, "GET /calls?cursor=x": 422,
			"POST /revert?state=%zz&to=" + minutesAgo(8).Format(time.RFC3339):         422,
			"POST /revert?state=&state=name&to=" + minutesAgo(8).Format(time.RFC3339): 422,
			"GET /calls?key=Ada": 422, "POST /revert": 422, "POST /revert?to=" + minutesAgo(10).Format(time.RFC3339): 409,
			"POST /revert?to=" + minutesAgo(-10).Format(time.RFC3339): 422, "POST /revert?dryRun=true&to=" + minutesAgo(8).Format(time.RFC3339): 200,
		} {
			if method, path, _ := strings.Cut(path, " "); ask(t, method, ada+path, "").status != status || len(app.Changes()) > 0 {
				t.Errorf("%s %s: want status %d, and no change", method, path, status)
			}
		}
		var then, now adminapi.StateList
		ask(t, "GET", ada+"/state?at="+minutesAgo(8).Format(time.RFC3339), "").into(t, &then)
		ask(t, "POST", ada+"/revert?to="+minutesAgo(8).Format(time.RFC3339), "").into(t, &control.Committed{})
		ask(t, "GET", ada+"/state", "").into(t, &now)
		if then.State[0].Value.Text != "Ada" || then.Past[0].Basis != control.BasisLastCall || now.State[0].Value.Text != "Ada" {
			t.Errorf("it was %+v, and is %+v", then, now)
		}
	})
}

func TestAMaskedStateIsInNoAnswerAboutThePast(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(1)
		api := serve(t, app.Join("a", 0), adminapi.Config{Masked: []string{"na*"}}, access.Config{})
		for _, c := range []recording.Call{greeting(minutesAgo(9), "Ada", "Ada"), failedGreeting(minutesAgo(5), "Ada")} {
			c.Inputs, c.Answer = nil, protocol.Answer{Mutations: c.Answer.Mutations}
			app.Called(c)
		}
		for _, path := range []string{"/calls", pathOf(greeterAt("ada")) + "/state?at=" + minutesAgo(1).Format(time.RFC3339)} {
			if a := ask(t, "GET", api+path, ""); !strings.Contains(a.body, "example/text") || strings.Contains(a.body, "Ada") || strings.Contains(a.body, "QWRh") {
				t.Errorf("%s: %s", path, a.body)
			}
		}
		var stored adminapi.StoredCallList
		ask(t, "GET", api+"/calls/stored?address=example/greeter/ada", "").into(t, &stored)
		if len(stored.Entries) != 2 || strings.Contains(string(stored.Entries[0])+string(stored.Entries[1]), "Ada") {
			t.Errorf("stored are %q", stored.Entries)
		}
		ask(t, "POST", api+pathOf(greeterAt("ada"))+"/revert?to="+minutesAgo(1).Format(time.RFC3339), "").into(t, &control.Committed{})
		if masks := app.Changes()[0].Change.Masks; masks == nil || !masks("name") {
			t.Error("the revert does not know what is masked")
		}
	})
}

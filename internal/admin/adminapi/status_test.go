package adminapi_test

import (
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

func TestTheStatusTellsWhatIsHeldBackForATopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		var api string
		began := time.Unix(1, 0)
		for i, held := range []control.HeldBack{
			{What: "dead letters", Topic: "app-dead-letter", Records: 2},
			{What: "dead letters", Topic: "app-dead-letter", Records: 3, Why: "the topic does not exist", Advice: "Create it", Since: &began},
		} {
			w := app.Join(string(rune('a'+i)), int32(i))
			w.HeldBack = []control.HeldBack{held}
			api = serve(t, w, adminapi.Config{}, access.Config{})
		}
		var found adminapi.Status
		ask(t, http.MethodGet, api+"/status", "").into(t, &found)
		if len(found.Troubles) != 1 || found.Healthy {
			t.Fatalf("%+v", found)
		}
		if one := found.Troubles[0]; one.Kind != adminapi.TroubleHeldBack || !strings.Contains(one.What, "5 dead letters wait until topic app-dead-letter") ||
			one.Why != "the topic does not exist" || one.Advice != "Create it" || one.Since == nil || !one.Since.Equal(began) {
			t.Errorf("%+v", one)
		}
	})
}

func TestTheStatusFindsAnOpenDeadLetterBehindThoseThatWereDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			dropped int64
			want    string
		}{
			{1200, "1 message was dead-lettered"},
			{6000, "it is unknown whether"}, // more than the status looks at
		} {
			app := controltest.New(1)
			api := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
			for offset := range test.dropped + 1 {
				l := letter(0, offset, "example/greeter")
				if l.Time = time.Now().UTC(); offset > 0 {
					l.Treated = &control.Treated{Action: control.ActionDropLetter, Time: l.Time}
				}
				app.GiveUp(l)
			}
			var found adminapi.Status
			ask(t, http.MethodGet, api+"/status", "").into(t, &found)
			if found.Healthy || len(found.Troubles) != 1 || !strings.Contains(found.Troubles[0].What, test.want) {
				t.Errorf("%d dropped letters before the open one: %+v, want %q", test.dropped, found.Troubles, test.want)
			}
		}
	})
}

func TestTheStatusTellsOfPartitionsThatWereAdded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
		w := app.Join("b", 1)
		w.TopicPartitions = 4
		api := serve(t, w, adminapi.Config{}, access.Config{})
		var found adminapi.Status
		ask(t, http.MethodGet, api+"/status", "").into(t, &found)
		if len(found.Troubles) != 1 || found.Healthy || found.Troubles[0].Kind != adminapi.TroubleGrown ||
			!strings.Contains(found.Troubles[0].Advice, "rescale --partitions 4") {
			t.Errorf("%+v", found)
		}
	})
}

// Each worker finds out by itself that a service is down. Many services want no requests for a second, now and then.
func TestTheStatusNamesAServiceThatTakesNoRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(3)
		var api string
		since := time.Now().UTC()
		time.Sleep(time.Minute)
		for i, down := range []*control.ServiceDown{nil, {Since: since.Add(time.Second), Why: "status 500"}, {Since: since, Why: "connection refused"}} {
			w := app.Join(string(rune('a'+i)), int32(i))
			w.Services = []control.HTTPEgress{
				{Egress: "shop/bank", OpenRequests: i, Down: down},
				{Egress: "shop/post", OpenRequests: 7, Down: &control.ServiceDown{Since: time.Now().Add(-time.Second)}},
			}
			api = serve(t, w, adminapi.Config{}, access.Config{})
		}
		var found adminapi.Status
		ask(t, http.MethodGet, api+"/status", "").into(t, &found)
		if len(found.Troubles) != 1 || found.Healthy {
			t.Fatalf("%+v", found)
		}
		if one := found.Troubles[0]; one.Kind != adminapi.TroubleServiceDown || one.Egress != "shop/bank" || one.Why != "connection refused" ||
			!one.Since.Equal(since) || !strings.Contains(one.What, "shop/bank accepts no requests, and 3 requests wait") {
			t.Errorf("%+v", one)
		}
	})
}

// The requests of worker a have moved away during an outage, so it never learns that the service is back.
func TestAWorkerWithoutRequestsDoesNotCallAServiceDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := controltest.New(2)
		idle, busy := app.Join("a", 0), app.Join("b", 1)
		idle.Services = []control.HTTPEgress{{Egress: "shop/bank", Down: &control.ServiceDown{Since: time.Now().Add(-time.Hour)}}}
		busy.Services = []control.HTTPEgress{{Egress: "shop/bank", OpenRequests: 2}}
		serve(t, idle, adminapi.Config{}, access.Config{})
		var found adminapi.Status
		ask(t, http.MethodGet, serve(t, busy, adminapi.Config{}, access.Config{})+"/status", "").into(t, &found)
		if !found.Healthy {
			t.Errorf("%+v", found.Troubles)
		}
	})
}

func TestAWorkerWithoutCallsStopsCallingAnEndpointDown(t *testing.T) {
	for _, c := range []struct {
		failed           time.Duration // ago
		noCalls, healthy bool
	}{{time.Second, true, false}, {time.Hour, false, false}, {time.Hour, true, true}} {
		synctest.Test(t, func(t *testing.T) {
			w := controltest.New(1).Join("a", 0)
			w.Down, w.HasNoCalls = &control.Failure{Last: time.Now().Add(-c.failed)}, c.noCalls
			var found adminapi.Status
			ask(t, http.MethodGet, serve(t, w, adminapi.Config{}, access.Config{})+"/status", "").into(t, &found)
			if found.Healthy != c.healthy {
				t.Errorf("%+v: %+v", c, found.Troubles)
			}
		})
	}
}

// Nobody tries a paused service, so it is not called down, whatever it was before.
func TestTheStatusNamesAPausedServiceForWhichRequestsWait(t *testing.T) {
	synctest.Test(t, testTheStatusNamesAPausedServiceForWhichRequestsWait)
}

func testTheStatusNamesAPausedServiceForWhichRequestsWait(t *testing.T) {
	app := controltest.New(2)
	var api string
	for i := range int32(2) {
		w := app.Join(string('a'+i), i)
		w.Services = []control.HTTPEgress{
			{Egress: "shop/bank", OpenRequests: 2, Paused: true, Down: &control.ServiceDown{Since: time.Now().Add(-time.Hour)}},
			{Egress: "shop/post", Paused: true},
		}
		api = serve(t, w, adminapi.Config{}, access.Config{})
	}
	var found adminapi.Status
	ask(t, http.MethodGet, api+"/status", "").into(t, &found)
	if len(found.Troubles) != 1 || found.Healthy {
		t.Fatalf("%+v", found)
	}
	if one := found.Troubles[0]; one.Kind != adminapi.TroubleServicePaused || one.Egress != "shop/bank" || !strings.Contains(one.What, "and 4 requests wait") {
		t.Errorf("%+v", one)
	}
}

func TestTheStatusTellsAnEndpointThatFailsForEverybodyFromOneThatIsAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const refused, price = "call http://f:1/: connect: connection refused", "call http://f:1/: status: status 500: no price"
		for _, test := range []struct {
			down         control.Failure
			what, advice string
		}{
			{control.Failure{Kind: "connect", Error: refused}, "does not answer", "Start the functions"},
			{control.Failure{Kind: "login", Error: "no token"}, "fails", "Run statefun-kafka doctor"},
			{control.Failure{Kind: "status", Status: 500, Error: price}, "answers every call with an error", "Look into the log"},
		} {
			w := controltest.New(1).Join("a", 0)
			w.Down = &test.down
			var found adminapi.Status
			ask(t, http.MethodGet, serve(t, w, adminapi.Config{}, access.Config{})+"/status", "").into(t, &found)
			if len(found.Troubles) != 1 || found.Troubles[0].Kind != adminapi.TroubleEndpointDown {
				t.Fatalf("%s: %+v", test.down.Error, found)
			}
			if one := found.Troubles[0]; !strings.Contains(one.What, test.what) || one.Why != test.down.Error || !strings.Contains(one.Advice, test.advice) {
				t.Errorf("%s: %+v", test.down.Error, one)
			}
		}
	})
}

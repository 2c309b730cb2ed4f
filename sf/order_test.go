package sf_test

import (
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

type (
	WithTimer struct {
		Again sf.Timer[Payment] `timer:"again,clock"`
	}
	WithTimerTo struct {
		Later sf.TimerTo[Takes[Payment], Payment] `timer:"later"`
	}
	WithTTL struct {
		Seen bool `state:"seen,expireAfterCall=1h"`
	}
	WithMapTTL struct {
		Seen sf.Map[string, bool] `state:"seen,expireAfterWrite=1h"`
	}
	WithBadOption struct {
		Again sf.Timer[Payment] `timer:"again,klock"`
	}
	Relays struct {
		Next sf.To[Takes[Payment], Payment]
	}
	RelaysAbroad struct {
		Next sf.To[sf.Remote, Payment] `function:"bank/card"`
	}
	Flow struct{}
)

func (*WithTimer) Take(*sf.Context, Payment) error     { return nil }
func (*WithTimerTo) Take(*sf.Context, Payment) error   { return nil }
func (*WithTTL) Take(*sf.Context, Payment) error       { return nil }
func (*WithMapTTL) Take(*sf.Context, Payment) error    { return nil }
func (*WithBadOption) Take(*sf.Context, Payment) error { return nil }
func (*Relays) Take(*sf.Context, Payment) error        { return nil }
func (*RelaysAbroad) Take(*sf.Context, Payment) error  { return nil }
func (*Flow) Run(*workflow.Context, Payment) error     { return nil }

var (
	paymentTopic = sf.In[Payment]{Topic: "payments"}
	receiver     = sf.Func("receiver", Takes[Payment]{})
	byArrival    = sf.Options{BacklogOrder: sf.ByArrival}
	byTime       = sf.Options{BacklogOrder: sf.ByTime}
)

func moduleOf(t *testing.T, parts ...sf.Part) string {
	t.Helper()
	return string(planOf(t, sf.New("t", parts...)).Module(plan.DefaultAddresses))
}

func TestAProgramWithATopicAndAnyUseOfTimeMustStateItsOrder(t *testing.T) {
	windows := sf.Windows[Item, Total]{Size: time.Minute, Add: (*Total).Add}
	for _, c := range []struct {
		use   string
		parts []sf.Part
	}{
		{"a timer", []sf.Part{sf.Func("f", WithTimer{}, paymentTopic)}},
		{"a timer", []sf.Part{sf.Func("f", WithTimerTo{}, paymentTopic), receiver}},
		{"a TTL", []sf.Part{sf.Func("f", WithTTL{}, paymentTopic)}},
		{"a TTL", []sf.Part{sf.Func("f", WithMapTTL{}, paymentTopic)}},
		{"a TTL", []sf.Part{sf.Func("f", WithTTL{}, sf.Web[Payment]{}), sf.Func("reader", Takes[Payment]{}, paymentTopic)}},
		{"a window", []sf.Part{sf.Func("f", Sales{}, windows, sf.In[Item]{Topic: "items"})}},
		{"the timers of a workflow", []sf.Part{workflow.Func("f", Flow{}, paymentTopic)}},
	} {
		says(t, sf.New("t", c.parts...).Check(), "t/f has "+c.use+",", "\n  A backlog gives the live results ", "\n  A failing key stops no other key's records ",
			"\n  A deadline awaits a record that your own output causes ", "sf.ByArrival is what 0.9.0 did")
		equal(t, sf.New("t", append(c.parts, byArrival)...).Check(), nil)
	}
}

func TestAProgramWithoutATopicOrWithoutTimeNeedsNoOrder(t *testing.T) {
	equal(t, sf.New("t", sf.Func("f", WithTimer{}, sf.Web[Payment]{})).Check(), nil)
	equal(t, sf.New("t", sf.Func("f", Takes[Payment]{}, paymentTopic)).Check(), nil)
}

func TestATopicSaysItsWaysOnlyWhereATimerMayWait(t *testing.T) {
	relays := sf.Func("f", Relays{}, paymentTopic)
	if text := moduleOf(t, relays, receiver); strings.Contains(text, "reaches") || strings.Contains(text, "ways") {
		t.Errorf("a program without an order has the module\n%s", text)
	}
	const ways = "      ways:\n        - from: \"t/f\"\n          to: "
	for text, want := range map[string]string{
		moduleOf(t, relays, receiver, byArrival):                ways + "[\"t/receiver\"]\n        - from: \"t/receiver\"\n---",
		moduleOf(t, sf.Func("f", RelaysAbroad{}, paymentTopic)): ways + "[\"bank/card\"]\n---",
	} {
		if !strings.Contains(text, want) || !strings.Contains(text, "reaches:") {
			t.Errorf("the module lacks reaches, or\n%s\n\n%s", want, text)
		}
	}
}

func TestATimerFromTheClockNeedsTheFeatureOnlyByTime(t *testing.T) {
	f := sf.Func("f", WithTimer{}, paymentTopic)
	equal(t, strings.Contains(moduleOf(t, f, byTime), `features: ["timers-from-clock"]`), true)
	equal(t, strings.Contains(moduleOf(t, f, byArrival), "timers-from-clock"), false)
	says(t, sf.New("t", sf.Func("f", WithBadOption{}, paymentTopic), byTime).Check(), `WithBadOption.Again has the option "klock"`)
}

type (
	Checks   struct{}
	FlowAsks struct {
		Check workflow.Call[Checks, Payment, bool]
	}
)

func (*Checks) Check(*sf.Context, Payment) (bool, error) { return true, nil }
func (*FlowAsks) Run(*workflow.Context, Payment) error   { return nil }

func TestAReplyToAWorkflowIsAWayAndNoCycle(t *testing.T) {
	text := moduleOf(t, workflow.Func("f", FlowAsks{}, paymentTopic), sf.Func("check", Checks{}), byArrival)
	if !strings.Contains(text, "- from: \"t/check\"\n          to: [\"t/f\"]") || !strings.Contains(text, `reaches: ["t/check"]`) {
		t.Errorf("the module is\n%s", text)
	}
}

func TestAFunctionWithATTLMayTimeOthersOut(t *testing.T) {
	relays, timesOut := sf.Func("f", Relays{}, paymentTopic), sf.TimesOut[Relays]{}
	text := moduleOf(t, relays, receiver, sf.Func("stock", WithTTL{}, sf.Web[Payment]{}, timesOut), byArrival)
	if !strings.Contains(text, `timesOut: ["t/f",`) {
		t.Errorf("the module is\n%s", text)
	}
	says(t, sf.New("t", relays, sf.Func("receiver", Takes[Payment]{}, timesOut)).Check(), "it has sf.TimesOut, but no timer or TTL")
}

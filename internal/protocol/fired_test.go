package protocol

import (
	"bytes"
	"testing"
)

func TestOnlyTheTimerOfAWorkflowLearnsWhenItWasDue(t *testing.T) {
	self := Address{Type: SplitTypeName("shop/refund"), ID: "o-1"}
	for typename, added := range map[string][]KafkaHeader{
		"statefun.workflow/Wake": {{Key: "statefun.workflow/fired", Value: []byte("5 70")}},
		"shop/Note":              nil,
	} {
		argument := AppendTypedValue(nil, typename, []byte(`"statefun.workflow/Wake"`))
		got := Envelope{Target: self, Invocation: AppendInvocation(nil, &self, argument)}.Fired(5, 70)
		if want := AppendInvocation(nil, &self, appendMetadata(argument, added)); got.Target != self || !bytes.Equal(got.Invocation, want) {
			t.Errorf("a %s is delivered as %q, want %q", typename, got.Invocation, want)
		}
	}
}

package module

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheStartOfATopicAndWhatItReachesAreReadAndPrinted(t *testing.T) {
	m, err := moduleOfTopic(t, "topic: t, valueType: a/V, startupPosition: {type: earliest}, reaches: [a/b, a/c]")
	if err != nil {
		t.Fatal(err)
	}
	text, err := m.YAML()
	if err != nil {
		t.Fatal(err)
	}
	again, err := moduleOfText(t, string(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	for _, in := range []Ingress{m.Ingresses[0], again.Ingresses[0]} {
		if in.StartupOf("t").Kind != StartEarliest || in.StartupOf("other").Kind != StartLatest || fmt.Sprint(in.Topics[0].Reaches) != "[a/b a/c]" {
			t.Errorf("got %+v", in)
		}
	}
}

func TestALateTableAndAnUnservedWayAreWarnedOf(t *testing.T) {
	for keys, want := range map[string]string{
		"first: true": "has the startupPosition latest of its ingress",
		"first: true, startupPosition: {type: earliest}": "",
		"first: true, startupPosition: {type: latest}":   "",
		"reaches: [a/b]": "",
		"reaches: [a/c]": "reaches a/c, which no endpoint serves",
	} {
		m, err := moduleOfTopic(t, "topic: t, valueType: a/V, "+keys)
		if err != nil {
			t.Fatal(err)
		}
		if (len(m.Warnings) == 0) != (want == "") || !strings.Contains(fmt.Sprint(m.Warnings), want) {
			t.Errorf("%s: got the warnings %v, want %q", keys, m.Warnings, want)
		}
	}
	if _, err := moduleOfTopic(t, "topic: t, valueType: a/V, reaches: [a/*]"); err == nil {
		t.Error("a pattern in reaches is accepted")
	}
}

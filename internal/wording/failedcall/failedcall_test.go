package failedcall

import "testing"

var failures = []Failure{
	{"http://f:8000/a", "connect-timeout", "dial tcp: i/o timeout"},
	{"http://f:8000/a", "status", "status 500"},
	{"http://f:8000/a", "status", "status 500: call http://g/: connect: Ada"},
	{"http://f:8000/a", "status", `redirected to "http://g"`},
	{"http://f:8000/a", "invalid-message", "status 422: tls: Ada"},
	{"in-process:a/b", "function", "connect: two\nlines \xff"},
	{"in-process:a/b", "panic", ""},
}

func TestASentenceIsReadAsItWasWritten(t *testing.T) {
	for _, want := range failures {
		for _, text := range []string{want.Sentence(1), want.Sentence(12), want.AttemptSentence()} {
			if got, is := Parse(text); !is || got != want {
				t.Errorf("Parse(%q) = %q", text, got)
			}
		}
		if got, is := Find("before: " + want.Sentence(2) + "; after"); !is || got != want {
			t.Errorf("found %q, want %q", got, want)
		}
	}
	for _, want := range []StatusError{{Status: 401}, {Status: 500, Text: "status 404: no user"}} {
		if got := (Failure{Cause: want.Error()}).Answer(); got == nil || *got != want {
			t.Errorf("read %v, want %v", got, &want)
		}
	}
}

// Recorded calls and dead letters have these texts, and older workers read them.
func TestTheStoredFormsStay(t *testing.T) {
	f := Failure{"http://f/", "status", (&StatusError{Status: 500, Text: "oops"}).Error()}
	for got, want := range map[string]string{
		f.Sentence(1):       "call http://f/: status 500: oops (1 attempt)",
		f.AttemptSentence(): "call http://f/: status: status 500: oops",
		Failure{"http://f/", "tls", "bad"}.Sentence(2): "call http://f/: tls: bad (2 attempts)",
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestACutOrQuotedSentenceHasNoOtherKind(t *testing.T) {
	for _, f := range failures {
		text := f.Sentence(1)
		for n := range len(text) {
			if got, is := Parse(text[:n]); is && got.Kind != f.Kind {
				t.Errorf("%q has the kind %s", text[:n], got.Kind)
			}
		}
		for _, before := range []string{"Ada: ", "Ada\n", "call Ada or "} {
			if got, is := Parse(before + text); is {
				t.Errorf("%q is read as %q", before+text, got)
			}
		}
	}
}

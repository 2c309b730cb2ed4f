package main

import "testing"

func TestOnlyTheEarlierWorkerGetsTheSDKsOfTheRelease(t *testing.T) {
	l := lab{release: "old", ownFunction: "own", earlierFunction: "earlier-own"}
	for name, want := range map[string]string{"worker": "own PYTHONPATH=python/src", earlier: "earlier-own PYTHONPATH=old/python/src"} {
		s := system{Name: name, sdk: ownGo}
		if got := l.goFunctions(s) + " " + l.pythonPath(s); got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

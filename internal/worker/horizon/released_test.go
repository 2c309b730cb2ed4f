package horizon

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Release 0.7.0 has written testdata/released.txt, so -write leaves it alone. To ask
// a release, copy this file into its tree and run the test there, which then prints its texts.
// Those of 0.6.0 have the same names and forms. They differ only in the earliest time of till
// just after a reset, of which 0.6.0 promises more.
func TestOwnersWriteTheTextsOfReleasedVersions(t *testing.T) {
	var texts string
	for _, c := range []struct {
		name string
		module.Application
	}{
		{"arrival", module.Application{}},
		{"application", module.Application{TimersWaitFor: module.TimersWaitForApplication}},
		{"clock", module.Application{TimersWait: -1}},
		{"time", module.Application{BacklogOrder: module.BacklogOrderTime}},
	} {
		synctest.Test(t, func(t *testing.T) { texts += "# " + c.name + "\n" + textsOfAnOwner(t, c.Application) })
	}
	released, err := os.ReadFile("testdata/released.txt")
	texts = namedEntry.ReplaceAllStringFunc(texts, func(entry string) string { // A worker asks only for the names that it knows.
		if name, _, _ := strings.Cut(entry, ":"); !strings.Contains(string(released), name+":") {
			return ""
		}
		return entry
	})
	if texts != string(released) {
		t.Errorf("released workers expect other texts (%v) than these:\n%s", err, texts)
	}
}

var namedEntry = regexp.MustCompile(`,\w+:\w+`)

// textsOfAnOwner has a line for each commit. Two tables and two functions in between are not in the
// order of the alphabet, because their order is part of a name.
func textsOfAnOwner(t *testing.T, a module.Application) string {
	m := shop()
	m.Application, m.Application.Limits.ReadBudgetBytes = a, 1<<20
	m.Ingresses = append(m.Ingresses, module.Ingress{ID: protocol.TypeName{Namespace: "a", Name: "far"}, Topics: []module.IngressTopic{
		{Topic: "rates", Targets: []protocol.TypeName{audit}, First: true, Shared: true},
		{Topic: "imports", Targets: []protocol.TypeName{till}, Reaches: []protocol.TypeName{function("check"), order}, Shared: true},
	}})
	p := newPair(t, m)
	w := p.far
	for _, topic := range []string{"a/far:rates", "a/far:imports"} {
		s := task.NewSource(topic, 1, [16]byte{}, state.Progress{})
		s.Ingress = true
		w.task.AddSource(s)
	}
	var texts strings.Builder
	commit := func() {
		w.commit()
		for _, s := range w.task.Sources()[:4] { // the others have no offsets in the group
			fmt.Fprintf(&texts, "%s=%q;", s.Topic, w.Reading(w.task, s))
		}
		texts.WriteString("\n")
	}
	commit()
	for i, fn := range []protocol.TypeName{till, order, till, audit, audit, till} {
		s := w.task.Sources()[i]
		if s.Ingress {
			s.TimeOf(s.Next(), p.now.UnixMilli(), p.now.UnixMilli())
		}
		w.write(s.Topic)
		w.read(s.Topic, fn)
		w.throttled[s] = i%2 == 0
	}
	commit()
	p.check(w.Reset(m, []*task.Task{w.task}, p.now)) // it finds the throttled sources, and forgets what is processed
	commit()
	return texts.String()
}

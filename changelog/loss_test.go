package changelog

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

func TestWhichRowsVouchForALogThatBeginsAtOffsetTen(t *testing.T) {
	ingress := func(topic string) state.Row { return state.Row{Key: state.IngressKey(topic), Value: []byte{1}} }
	progress := func(topic string) state.Row { return state.Row{Key: state.ProgressKey(topic, 0), Value: []byte{1}} }
	for name, c := range map[string]struct {
		rows          []state.Row
		read          []string
		filled, older bool // whether a copy lacks the start that was read just now, and one that was read earlier
	}{
		"the first row":                   {[]state.Row{First(noon), Start(AtFirstRow, noon)}, nil, false, false},
		"the origin":                      {[]state.Row{Origin("restore", noon)}, []string{"in"}, false, false},
		"a topic that was added later":    {[]state.Row{ingress("more"), Start(AtFirstRow, noon)}, nil, true, true},
		"upgraded, with all its state":    {[]state.Row{Start(10, noon)}, nil, false, false},
		"upgraded, with one row less":     {[]state.Row{ingress("in"), Start(9, noon)}, nil, true, false},
		"released, with all ingress rows": {[]state.Row{ingress("in"), progress("in"), progress(":in")}, []string{"in", "mailbox"}, false, false},
		"released, with a later topic":    {[]state.Row{ingress("more"), progress("in")}, nil, true, true},
		"released, with a quiet topic":    {[]state.Row{ingress("more")}, []string{"in"}, true, true},
		"no topics":                       {nil, nil, true, false},
	} {
		s := open(t, vfs.NewMem(), "state")
		for fill, want := range map[state.Fill]bool{{Began: noon}: c.filled, {}: c.older} {
			if err := s.Apply([]state.Change{{Rows: append(c.rows, progress("mailbox")), Position: state.Position{Fill: fill}}}); err != nil {
				t.Fatal(err)
			}
			if got, err := LacksStart(s, 0, "mailbox", 10, c.read); err != nil || got != want {
				t.Errorf("%s, %v: %v, %v", name, fill, got, err)
			}
		}
	}
}

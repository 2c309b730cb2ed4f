package workflow_test

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

func TestTheLatestEntryOfAStepSaysWhetherItsRunIsRetrying(t *testing.T) {
	const line = `{"n":3,"name":"run pay","failures":1,"error":"down\nraised at a.py:3"}` + "\n"
	for head, want := range map[string]string{
		``:                              "down",
		`{"n":4,"failures":1,"done":2}`: "down",
		`{"n":3,"failures":2,"error":"still down"}`: "still down",
		`{"n":3,"failures":1,"done":2}`:             "",
		`{"n":3,"failures":1,"held":true}`:          "",
	} {
		states := map[string]string{"journal": `{"pages":[1,1],"steps":[` + head + `]}`, "journal_1": line[:28], "journal_2": line[28:]}
		row := workflow.Row{Waits: []string{"run pay"}}
		row.ReadAttempts(func(name string) []byte { return []byte(states[name]) })
		if row.LastError != want || row.Retrying != (want != "") {
			t.Errorf("with the head %s, the row is %+v", head, row)
		}
	}
}

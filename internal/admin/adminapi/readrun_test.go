package adminapi_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

func TestTheStatesOfARunAreOfOneMoment(t *testing.T) {
	t.Parallel()
	for changes, want := range map[int]error{0: nil, 2: nil, 9: adminapi.ErrRunChanged} {
		version := 0
		run, err := adminapi.RunReader{
			List: func() (*adminapi.StateList, error) {
				return &adminapi.StateList{State: []control.StateValue{
					{Name: "journal", Value: control.Value{Type: workflow.JournalType, Bytes: fmt.Appendf(nil, `{"format":2,"run":"%d","pages":[12]}`, version)}},
					{Name: "journal_1", ETag: fmt.Sprint(version)},
				}}, nil
			},
			Value: func(string) (*control.StateValue, error) {
				version = min(version+1, changes)
				return &control.StateValue{ETag: fmt.Sprint(version), Value: control.Value{Bytes: fmt.Appendf(nil, `{"name":"%d"}`, version)}}, nil
			},
		}.Read()
		if !errors.Is(err, want) || err == nil && run.Journal.Steps[0].Name != run.Journal.Run {
			t.Errorf("after %d changes the journal is %+v: %v", changes, run.Journal, err)
		}
	}
}

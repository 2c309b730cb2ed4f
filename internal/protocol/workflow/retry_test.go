package workflow

import (
	"fmt"
	"testing"
)

func TestARetryKeepsWhatCameBeforeItsStepAndBeforeACancel(t *testing.T) {
	t.Parallel()
	failed := &Message{Type: FailureType}
	history := Journal{Steps: []Step{
		{Name: "run a", Done: 1, Result: failed},
		{Name: "send b", Turn: 1},
		{Name: "run c", Turn: 1, Done: 2},
		{Name: "run d", Turn: 1, Done: 3, Full: true},
		{Name: "run e", Turn: 1, Left: true},
		{Name: "call f", Turn: 1, Done: 5},
		{Name: "sleep", Turn: 3},
		{Name: "cancel", Turn: 3, Done: 4},
		{Name: "run g", Turn: 4, Done: 6, Undo: true},
	}}
	for step, want := range map[string]string{
		"":       "&{ [] [run a send b run c run d call f run g] [run g] false 0 0 false}",
		"send b": "&{send b [run a] [send b run c run d call f run g] [run g] false 0 0 false}",
		"run c":  "&{run c [run c run d] [run g] [run g] false 3 0 false}",
		"sleep":  "&{sleep [] [run g] [run g] false 5 0 true}",
		"run g":  "&{run g [run g] [] [] true 6 0 false}",
		"run x":  "<nil>",
	} {
		if got := fmt.Sprint(history.PlanRetry(step)); got != want {
			t.Errorf("from %q the plan is %s, want %s", step, got, want)
		}
	}
}

func TestOnlyARetryFromTheFailureKeepsTheStepsOfOtherBranches(t *testing.T) {
	t.Parallel()
	history := Journal{End: End{Step: "run a"}, Steps: []Step{
		{Name: "run a", Done: 1, Result: &Message{Type: FailureType}},
		{Name: "run b", Done: 2},
		{Name: "request c", Done: 3, Retry: "repeat"},
		{Name: "run d", Turn: 2, Done: 4, Retry: "keep"},
	}}
	for step, want := range map[string]string{"": "&{run a [run a request c] [] [] false 2 1 false}", "run b": "&{run b [run b] [run d] [] false 2 0 false}"} {
		if got := fmt.Sprint(history.PlanRetry(step)); got != want {
			t.Errorf("from %q the plan is %s, want %s", step, got, want)
		}
	}
}

package calls

import "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"

// findEnds notes the runs of a workflow that an answer has ended. For a plain function that costs one comparison of lengths for each written state.
// It must follow checkEgress, which shows whether the function itself writes to a topic with the name of the topic of runs.
func (c *Calls) findEnds(a *Call) {
	for i := range a.Answer.Mutations {
		if m := &a.Answer.Mutations[i]; m.Type == workflow.EndedType {
			a.Ends = workflow.EndsOf(a.AppendStates(nil), m.Value)
		}
	}
	if len(a.Ends) > 0 && c.PrepareRuns != nil {
		c.PrepareRuns(a.Context)
	}
}

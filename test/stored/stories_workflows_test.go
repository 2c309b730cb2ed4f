package stored

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

var workflowStories = []story{
	formatStory(withWorkflows, withWorkflows, 1),
	formatStory(withSteps, 0, 2),
	formatStory(withSpentKeys, withSpentKeys, 4),
	runStory(withWorkflows, "py", "child", func(a *application, id string) { a.expect(id+" child", "asked") }, approve("py")),
	runStory(withWorkflows, "py", "sleep", nil, nil),
	paymentStory(withWorkflows, "py", "request"),
	paymentStory(withSteps, "py", "step"),
	runStory(withSteps, "py", "pages", (*application).noteKey, nil),
	runStory(withSF, "sf", "signal", nil, approve("sf")),
	runStory(withSF, "sf", "sleep", nil, nil),
	paymentStory(withSF, "sf", "step"),
	{ // The second version of a workflow has begun a run, which so has format 3.
		since: withVersions,
		rows:  rows{task.RowState: `"format":3`},
		store: func(a *application) { a.send("py-bookings", "booking", `{"story":""}`); a.noteKey("booking") },
		goOn:  func(a *application) { a.expect("booking", "the second version"); a.checkKey("booking") },
	},
	{ // A step with large arguments is under way. Its topic has the id in a field, as the generated module says.
		since: withSteps,
		rows:  rows{task.RowHTTPPart: ""},
		store: func(a *application) { a.send("large-claims", "", `{"story":"large"}`); a.noteKey("large") },
		goOn:  func(a *application) { a.expect("large", "paid"); a.checkKey("large") },
	},
	failedRunStory(withSteps, "py"),
	{ // The topic of runs lists a failed run.
		since:  withSteps,
		lostIn: []string{"backup"},
		store: func(a *application) {
			a.begin("py", "listed/declined", "step")
			a.awaitPrinted([]string{"workflows", "list", "--state=failed"}, "listed/declined")
		},
		goOn: func(a *application) {
			a.awaitPrinted([]string{"workflows", "list", "--state=failed", "--since=2026-01-01T00:00:00Z"}, "listed/declined")
		},
	},
	failedRunStory(withSF, "sf"),
	{ // The release has retried a run that had compensated, which from 0.9.0 on gives it format 4.
		since: withSteps,
		until: withSpentKeys,
		store: func(a *application) {
			a.begin("saga", "retried", "")
			a.awaitPrinted([]string{"workflows", "show", "py/saga/retried", "--output=json"}, `"state": "failed"`)
			a.operate("workflows", "retry", "py/saga/retried", "--force", "--yes")
			a.noteKey("retried")
		},
		goOn: func(a *application) { a.expectDone("retried"); a.checkKey("retried") },
	},
}

// formatStory only makes sure that the other stories leave a journal of a format.
func formatStory(since, until release, format int) story {
	nothing := func(*application) {}
	return story{since: since, until: until, rows: rows{task.RowState: fmt.Sprintf(`"format":%d`, format)}, store: nothing, goOn: nothing}
}

// begin starts a run, which says a number that it has drawn.
func (a *application) begin(topicPrefix, id, story string) {
	a.send(topicPrefix+"-claims", id, fmt.Sprintf(`{"story":%q}`, story))
	a.next(id, 1)
}

// expectDone wants a run to end with the number that it has drawn in the release.
func (a *application) expectDone(id string) {
	a.t.Helper()
	a.expect(id, a.notes.Output[id][0]+" done")
}

// runStory leaves a run waiting. Reached waits until the run is there, and release ends its wait.
func runStory(since release, namespace, name string, reached, release func(a *application, id string)) story {
	id := namespace + "-run-" + name
	return story{
		since: since,
		store: func(a *application) {
			a.begin(namespace, id, name)
			if reached != nil {
				reached(a, id)
			}
		},
		goOn: func(a *application) {
			if release != nil {
				release(a, id)
			}
			a.expectDone(id)
			if _, asked := a.notes.Keys[id]; asked {
				a.checkKey(id)
			}
		},
	}
}

// paymentStory leaves a run in the first of two payments.
func paymentStory(since release, namespace, name string) story {
	s := runStory(since, namespace, name, (*application).noteKey, nil)
	s.laterPath = namespace + "-run-" + name + "/later"
	return s
}

func approve(namespace string) func(*application, string) {
	return func(a *application, id string) { a.send(namespace+"-approvals", id, `{"by":"Ada"}`) }
}

// failedRunStory retries a run that has failed in the release. Its step keeps its key.
func failedRunStory(since release, namespace string) story {
	id := namespace + "-run/declined"
	address := namespace + "/refund/" + id
	return story{
		since: since,
		store: func(a *application) {
			a.begin(namespace, id, "step")
			a.noteKey(id)
			a.awaitPrinted([]string{"workflows", "show", address, "--output=json"}, `"state": "failed"`)
		},
		goOn: func(a *application) {
			a.operate("workflows", "retry", address, "--yes")
			a.expectDone(id)
			a.checkKey(id)
		},
	}
}

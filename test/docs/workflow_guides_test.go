package docs

import "testing"

const failedRunsPage = "docs/operate/workflows.md"

// TestAWorkflowRunsAsWritten follows one order through the pages on writing, changing and cancelling.
func TestAWorkflowRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/workflows.md")
	r.follow(p, p.blocks)

	// The start is accepted before its run has come to wait, and an export shows only what is committed.
	r.after = map[string]func(){"/shop/order/o-2": func() {
		r.awaitAnswer("statefun-kafka state export --brokers 127.0.0.1:9092 --application-id shop -", `"o-2"`)
		r.awaitAnswer("statefun-kafka workflows show shop/order/o-2", "receive Approve")
	}}
	p = find(t, "docs/change/workflows.md")
	r.follow(p, p.blocks)
	r.change("orders_2.py", ", earlier={1: order_1}", "")
	r.expect("statefun-kafka check orders_2.py runs.jsonl", 1, `NONE .*orders_2.py:\d+`)

	r.enterAll(find(t, failedRunsPage), "## Cancel a run")
	r.compare("cancelled")
}

func TestAFailedRunIsFoundAndRetriedAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, failedRunsPage)
	r.enterAll(p, "## A run that fails")
	r.awaitAnswer("statefun-kafka workflows list --state failed --since 12h", "r-1.*the step deliver failed in attempt 1: FileNotFoundError")
	r.awaitAnswer("statefun-kafka workflows show shop/report/r-1", "r-1: failed")
	r.follow(p, section(t, p, "## Find it"))
	r.expect("statefun-kafka workflows retry --function shop/report --since 12h --from 'run render' --new-key --dry-run", 0, `r-1 from the step "run render"`)
	r.follow(p, section(t, p, "## Run it again"))
}

func TestATickStartsARunAsWritten(t *testing.T) {
	t.Parallel()
	_, r := readerOf(t, "docs/reference/workflows.md")
	r.enter(`python -c 'from nightly import *
from statefun_kafka.testing import TestKit
kit = TestKit(app)
kit.tick(close_day)
print([(record.key, record.value) for record in kit.published("closed")])'`)
	r.compare("[('2000-01-01T00:00:00Z', '2000-01-01')]")
}

func TestTheAgentRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := find(t, "docs/write/agents.md"), newReader(t)
	r.activate()
	r.withAnyio()
	r.after = map[string]func(){"--topic to-approve": func() {
		r.reload(r.background[1], "examples/agent-python/agent.py", "a support agent", "a friendly agent")
	}}
	r.follow(p, p.blocks, preparations...)
	if asked := r.background[0].Count("/v1/chat/completions"); asked != 3 {
		t.Errorf("the model was asked %d times, want once for each of 3 turns", asked)
	}
}

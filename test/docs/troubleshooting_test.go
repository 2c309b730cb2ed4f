package docs

import "testing"

// TestRunsThatDoNotGoOnAreFoundAsWritten has a run that has failed, and a signal that has gone to an id without a run.
func TestRunsThatDoNotGoOnAreFoundAsWritten(t *testing.T) {
	t.Parallel()
	const runs = "statefun-kafka workflows --module module.yaml"
	_, r := readerOf(t, "docs/write/workflows.md")
	r.change("orders.py", `return f"paid {cents}"`, `raise sf.workflow.Failed("it is sold out")`)
	r.enter("statefun-kafka dev orders.py")
	r.enter("statefun-kafka module orders.py --brokers 127.0.0.1:9092 > module.yaml")

	r.enter(`curl --json '{"article": "tea", "cents": 1}' http://127.0.0.1:8080/shop/order/o-2`)
	r.enter(`curl -H 'Content-Type: application/vnd.shop/Approve' -d '{"by": "ada"}' http://127.0.0.1:8080/shop/order/o-3`)
	r.awaitAnswer(runs, "failed")
	r.awaitAnswer(runs, "not-started")
	r.awaitAnswer("statefun-kafka workflows show shop/order/o-2", "it is sold out")
	r.awaitAnswer("statefun-kafka status", "all is well")
	r.awaitAnswer(`curl --json '{"article": "tea", "cents": 2}' http://127.0.0.1:8080/shop/order/o-2`, "the run of this id was started with another message")
	r.enterAll(find(t, "docs/operate/troubleshooting.md"), "## A workflow does not go on")
}

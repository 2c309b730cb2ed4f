package docs

import "testing"

func TestTheGuideToTopicsRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/topics.md")
	r.follow(p, section(t, p, "## An example"))
	r.follow(p, section(t, p, "## Test it with raw records"))
}

func TestSlowTheGuideToReprocessingRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/topics.md")
	r.follow(p, section(t, p, "## Reprocess a topic from a date"))
}

func TestTheRevenueExampleRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := find(t, examplesPage), newReader(t)
	r.activate()
	r.follow(p, section(t, p, "## revenue-python"))
}

package docs

import "testing"

func TestTheGuideToTopicsRunsAsWritten(t *testing.T) {
	p, r := readerOf(t, "docs/write/topics.md")
	r.follow(p, p.blocks)
}

func TestTheRevenueExampleRunsAsWritten(t *testing.T) {
	p, r := find(t, examplesPage), newReader(t)
	r.activate()
	r.follow(p, section(t, p, "## revenue-python"))
}

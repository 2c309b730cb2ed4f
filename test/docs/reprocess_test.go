package docs

import "testing"

func TestSlowTheGuideToReprocessingRunsAsWritten(t *testing.T) {
	p, r := readerOf(t, "docs/write/reprocess.md")
	r.follow(p, p.blocks)
}

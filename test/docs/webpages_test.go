package docs

import "testing"

// Package console runs the guide's page in Chromium.
func TestTheRunOfAWebPageIsReadAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/write/web-clients.md")
	r.enterAll(p, "## Web pages")
	const url = " http://127.0.0.1:8080/example/report/r-1"
	r.expect(`curl -i -H 'Origin: http://localhost:3000' -H 'Content-Type: application/json' -d '{"pages": 1}'`+url, 0, "Allow-Origin: http://localhost:3000")
	r.awaitAnswer("curl"+url, `\{"status":\{"state":"done","since":"[^"]+","shown":\{"page":1\}\}\}`)
}

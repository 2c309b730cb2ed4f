// Package docs checks the manual (README.md, CHANGELOG.md and docs/): its links and anchors lead somewhere, the files and tests that it
// names exist, its commands are ones that the programs understand, and those that need no other service run as they are written.
//
// The tests need Go and python3, and download nothing. Those whose names begin with TestSlow need more: the official Python SDK, curl, or the
// time to link another large program.
package docs

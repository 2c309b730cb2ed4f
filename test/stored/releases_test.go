package stored

import (
	"fmt"
	"path/filepath"
)

// A release is named by the middle of its version: 3 is 0.3.0.
type release int

var commits = map[release]string{
	1: "093cce5",
	2: "3fec4ed",
	3: "44280b3",
	4: "26ccb5fd",
	5: "b76176f4",
	6: "9c67f0c6",
	7: "b2f62281",
	8: "e575456e",
	9: "aa4b2225",
}

// The first release with each of these.
const (
	withAdmin      release = 2 // admin commands, backups and exports
	withKeyFormats release = 2
	withPython     release = 3
	withHeldBack   release = 3 // records that the application's own topics refuse
	withHTTP       release = 3 // services and web clients
	withRecording  release = 3
	withSchedules  release = 4
	withWorkflows  release = 4 // journals of format 1
	withSteps      release = 5 // format 2
	withVersions   release = 6 // format 3
	withMaps       release = 6
	withWindows    release = 7
	withBatches    release = 8
	withSpentKeys  release = 9 // format 4
	withSF         release = 9
)

// lastWithHeldMail is the last release that stored the messages which the mailbox topic refused.
const lastWithHeldMail release = 7

func (r release) String() string { return fmt.Sprintf("0.%d.0", int(r)) }

func (r release) archive() string { return filepath.Join("archives", r.String()+".tar.gz") }

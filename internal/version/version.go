// Package version tells the version of a program whose build has not set one.
// It makes the same text as python/version.py, which explains the parts, but sees only one commit
// and so cannot number the commits of one second.
package version

import (
	"fmt"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/python"
)

const modulePath = "github.com/statefun-kafka/statefun-kafka"

// Current returns the version of statefun-kafka in this program.
func Current() string {
	build, _ := debug.ReadBuildInfo()
	return of(python.VersionFile, build)
}

// of makes the version from the text of python/VERSION and from what Go has recorded, which may be
// nil. It ignores Go's version of the module, because that comes from git tags.
func of(file string, build *debug.BuildInfo) string {
	fields := strings.Fields(file)
	number := "v" + fields[0]
	if !strings.HasSuffix(number, "-dev") {
		return number
	}
	if len(fields) == 3 { // git archive fills in the commit
		if seconds, err := strconv.ParseInt(fields[1], 10, 64); err == nil {
			return withCommit(number, time.Unix(seconds, 0), fields[2])
		}
	}
	if build == nil || build.Main.Path != modulePath { // a user's program has the user's commit
		return number
	}
	recorded := map[string]string{}
	for _, s := range build.Settings {
		recorded[s.Key] = s.Value
	}
	at, err := time.Parse(time.RFC3339, recorded["vcs.time"])
	if err != nil {
		return number
	}
	text := withCommit(number, at, recorded["vcs.revision"])
	if recorded["vcs.modified"] == "true" {
		text += ".changed"
	}
	return text
}

func withCommit(number string, at time.Time, hash string) string {
	return fmt.Sprintf("%s.%s+g%.7s", number, at.UTC().Format("20060102150405"), hash)
}

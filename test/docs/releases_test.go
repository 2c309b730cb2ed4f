package docs

import (
	"regexp"
	"strings"
	"testing"
)

const (
	upgradePage  = "docs/operate/upgrade.md"
	journalsPage = "docs/reference/journal-formats.md"
)

// The other pages say what holds today, so that a new user reads nothing about old releases.
func TestOnlyThePagesOnUpgradesNameOldReleases(t *testing.T) {
	t.Parallel()
	var names []string
	for _, row := range regexp.MustCompile("(?m)^\\| \\[?([\\d.]+)[^|]*\\| `(\\w+)` ").FindAllStringSubmatch(find(t, "CHANGELOG.md").prose, -1) {
		names = append(names, regexp.QuoteMeta(row[1]), row[2])
	}
	// Neither an IP address nor another project's 0.2.0-alpha is a release.
	release := regexp.MustCompile(`[^\d.](` + strings.Join(names, "|") + `)[^\d-]`)
	if len(names) == 0 || !release.MatchString(find(t, upgradePage).prose) {
		t.Fatalf("%s names none of the releases %q", upgradePage, names)
	}
	for _, p := range manual(t) {
		if p.path == "CHANGELOG.md" || p.path == upgradePage || p.path == journalsPage {
			continue
		}
		for _, at := range release.FindAllStringSubmatchIndex(p.prose, -1) {
			t.Errorf("%s:%d names the release %s: move that note to %s", p.path, lineOf(p.prose, at[2]), p.prose[at[2]:at[3]], upgradePage)
		}
	}
}

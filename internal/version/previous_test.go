package version

import (
	"os"
	"regexp"
	"testing"
)

func TestPreviousIsTheFirstReleaseInTheTableOfTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	row := regexp.MustCompile(`(?m)^\| \[?(\d+\.\d+\.\d+)`).FindSubmatch(changelog)
	if row == nil || string(row[1]) != Previous {
		t.Errorf("Previous is %s, and the table of releases begins with %q", Previous, row)
	}
}

func TestOnlyVersionsBeforeThePreviousReleaseAreTooOld(t *testing.T) {
	own := Current()
	for other, want := range map[string]bool{
		own:                                   false,
		"v" + Previous:                        false,
		"v" + Previous + "-dev.2027+gaa4b222": false,
		"v100.0.0":                            false,
		"v0.8.0-dev.20270104041349+ge575456":  true,
		"v0.8.12":                             true,
		"v0.0.0-20261230101010-b76176f4aaaa":  true,
		"development":                         true,
		"093cce5":                             true,
		"":                                    false,
	} {
		if got := IsTooOld(other, own); got != want {
			t.Errorf("%q is too old for %s: %t, want %t", other, own, got, want)
		}
	}
	if IsTooOld("build-41", "build-42") {
		t.Error("a program whose own version has no number must not judge others")
	}
}

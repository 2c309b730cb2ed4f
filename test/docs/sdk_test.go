package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestThePageForSDKAuthorsHasEveryReservedName(t *testing.T) {
	page := find(t, "docs/reference/sdk.md").prose
	prefixes := strings.NewReplacer(`RESERVED + "`, `"statefun.kafka/`, `reservedPrefix + "`, `"statefun.kafka/`)
	reserved, found := regexp.MustCompile(`"(statefun\.[a-z]+/[\w-]+)"`), 0
	for _, file := range slices.Concat(tracked(t, "python/src/*.py"), tracked(t, "statefun/*.go")) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range reserved.FindAllStringSubmatch(prefixes.Replace(string(source)), -1) {
			found++
			if !strings.Contains(page, "`"+name[1]+"`") {
				t.Errorf("%s uses %s, which docs/reference/sdk.md lacks", file, name[1])
			}
		}
	}
	if found < 30 {
		t.Errorf("the SDKs seem to use only %d reserved names", found)
	}
}

package docs

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const sdkPage = "docs/internals/sdk.md"

func TestThePageForSDKAuthorsHasEveryReservedName(t *testing.T) {
	t.Parallel()
	page := find(t, sdkPage).prose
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
				t.Errorf("%s uses %s, which docs/internals/sdk.md lacks", file, name[1])
			}
		}
	}
	if found < 30 {
		t.Errorf("the SDKs seem to use only %d reserved names", found)
	}
}

// compareJSON compares the JSON that the last command printed with the JSON that a page shows.
func (r *reader) compareJSON(shown string) {
	r.t.Helper()
	var got, want any
	r.must(json.Unmarshal([]byte(r.printed), &got))
	r.must(json.Unmarshal([]byte(shown), &want))
	if !reflect.DeepEqual(got, want) {
		r.t.Errorf("the page shows\n%s\nand the command prints\n%s", shown, r.printed)
	}
}

// rowsUnder returns the cells of the first table under a heading, without its head and without code marks.
func rowsUnder(t *testing.T, p *page, title string) (rows [][]string) {
	t.Helper()
	_, text, _ := strings.Cut(p.prose, "\n"+title+"\n")
	_, text, found := strings.Cut(text, "---|\n")
	if !found {
		t.Fatalf("%s has no table under %q", p.path, title)
	}
	text, _, _ = strings.Cut(strings.ReplaceAll(text, "`", ""), "\n\n")
	for line := range strings.Lines(text) {
		rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
	}
	return rows
}

func TestSlowSDKAuthorsAreShownTheModuleAndTheListingOfPython(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, sdkPage)
	blocks := section(t, p, "## The generated module")
	r.follow(p, blocks)
	r.compareJSON(blocks[len(blocks)-1].text)
}

func TestSlowSDKAuthorsAreShownTheJSONOfPython(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, sdkPage)
	var values, stored, fields []string
	for _, row := range rowsUnder(t, p, "### Writing JSON") {
		values, stored = append(values, row[1]), append(stored, "shop/json "+row[2])
	}
	r.enter(fmt.Sprintf(`python -c 'from datetime import *
from decimal import Decimal
from uuid import UUID
from statefun_kafka._app.types import state_type
for value in %s:
    stored = state_type(type(value), "shop", None)
    print(stored.name, stored.encode(value).decode())'`, strings.Join(values, ", ")))
	r.compare(strings.Join(stored, "\n"))

	for _, row := range rowsUnder(t, p, "### Status and Failure") {
		fields = append(fields, row[0])
	}
	r.enter(`python -c 'from statefun_kafka.workflow import Status; print("[", *Status.__struct_fields__, "]")'`)
	r.compare("[ " + strings.Join(fields, " ") + " ]")

	r.enter(`python -c 'import msgspec
from statefun_kafka.workflow import Failed
from statefun_kafka.workflow._format.failures import failure_of, without_values
error = type("Declined", (Failed,), {"__module__": "shop"})("no funds")
error.code = 51
print(msgspec.json.encode(without_values(failure_of(error))).decode())'`)
	r.compareJSON(section(t, p, "### Status and Failure")[0].text)
}

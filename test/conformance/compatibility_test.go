package conformance

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var writeFlag = flag.Bool("write", false, "write README.md from the cases")

// TestEveryCaseIsThereOnce compares the tables with the list of behaviours: each id from A1 to H12 once.
func TestEveryCaseIsThereOnce(t *testing.T) {
	for _, s := range sections() {
		seen := map[string]int{}
		differing := 0
		for i := range s.cases {
			c := &s.cases[i]
			seen[c.ID]++
			if c.Differs != "" {
				differing++
			}
			if !strings.HasPrefix(c.ID, s.letter) || c.Shows == "" || c.Run == nil && c.By == "" {
				t.Errorf("case %q of section %s lacks its letter, what it shows, or how", c.ID, s.letter)
			}
		}
		for n := range max(s.count, len(s.cases)) {
			if id := fmt.Sprintf("%s%d", s.letter, n+1); seen[id] != 1 {
				t.Errorf("case %s is there %d times", id, seen[id])
			}
		}
		t.Logf("%s  %-34s %3d cases, %2d differ on purpose", s.letter, s.title, len(s.cases), differing)
	}
	for _, c := range everyCase() {
		if c.Differs != "" {
			t.Logf("%-4s %s: %s", c.ID, c.Shows, c.Differs)
		}
	}
}

// casesPage is written from the cases, with this text around them. flinkPage has the differences in the words of the manual.
const (
	casesPage = "README.md"
	flinkPage = "../../docs/reference/flink.md"
	template  = `# Behaviour of Apache Flink StateFun, case by case

Each line is a test of the built program, on the embedded broker and on Kafka 4.1. [Coming from StateFun](../../docs/start/flink.md) has what you need to move an
application.

` + "```sh" + `
go test ./test/conformance                                # all {{count}}
go test ./test/conformance -run 'TestConformance/C/C10$'  # one
` + "```" + `

## What differs

*The answer is rejected* means that it has no effect, and that the endpoint's onFailure applies to its messages. StateFun restarts the job in these cases.

{{differences}}

## What is the same

{{same}}
`
)

// groups are the headings of the page, and the sections under each.
var groups = []struct{ title, letters string }{
	{"Calls", "AD"},
	{"State", "BS"},
	{"Messages and output", "C"},
	{"HTTP", "E"},
	{"Module files", "F"},
	{"Kafka topics, records and headers", "GK"},
	{"Functions of StateFun 2.2", "H"},
	{"Unusual input, and metrics", "XM"},
}

// TestCompatibilityPageIsOfTheseCases compares the page with the tables, or writes it.
func TestCompatibilityPageIsOfTheseCases(t *testing.T) {
	want := strings.NewReplacer("{{count}}", strconv.Itoa(len(everyCase())),
		"{{differences}}\n", grouped(t, differences), "{{same}}\n", grouped(t, same)).Replace(template)
	if *writeFlag {
		if err := os.WriteFile(casesPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(casesPage)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is not what the cases say: go test ./test/conformance -run TestCompatibility -args -write", casesPage)
	}
}

// TestTheManualHasEveryDifference looks for the case of each difference on the page for those who move from StateFun. The page names the
// cases in comments, which its readers do not see.
func TestTheManualHasEveryDifference(t *testing.T) {
	text, err := os.ReadFile(flinkPage)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## What differs\n")
	section, _, _ = strings.Cut(section, "\n## ")
	named := map[string]bool{}
	for _, list := range regexp.MustCompile(`<!-- ([A-Z]\d+(?:, [A-Z]\d+)*) -->`).FindAllStringSubmatch(section, -1) {
		for _, id := range strings.Split(list[1], ",") {
			named[strings.TrimSpace(id)] = true
		}
	}
	for _, c := range everyCase() {
		if differs := c.Differs != ""; named[c.ID] != differs {
			t.Errorf("case %s differs: %t, and docs/reference/flink.md says: %t", c.ID, differs, named[c.ID])
		}
	}
}

// grouped is what write makes of the cases of each group, under its heading.
func grouped(t *testing.T, write func(cases []Case) string) string {
	t.Helper()
	var parts []string
	n := 0
	for _, g := range groups {
		var cases []Case
		for _, s := range sections() {
			if strings.Contains(g.letters, s.letter) {
				cases = append(cases, s.cases...)
				n++
			}
		}
		if text := write(cases); text != "" {
			parts = append(parts, "### "+g.title+"\n\n"+text)
		}
	}
	if n != len(sections()) {
		t.Errorf("%d sections are in the groups of the page, not %d", n, len(sections()))
	}
	return strings.Join(parts, "\n")
}

// differences is a table of the cases that differ; those that differ in the same way share a row.
func differences(cases []Case) string {
	var b strings.Builder
	written := map[string]bool{"": true}
	for i := range cases {
		how := cases[i].Differs
		if written[how] {
			continue
		}
		written[how] = true
		var ids, when []string
		for _, c := range cases[i:] {
			if c.Differs == how {
				ids, when = append(ids, c.ID), append(when, cell(c.Shows))
			}
		}
		fmt.Fprintf(&b, "| %s | %s | %s |\n", strings.Join(ids, ", "), strings.Join(when, "<br>"), cell(how))
	}
	if b.Len() == 0 {
		return ""
	}
	return "| Case | When | Here |\n|---|---|---|\n" + b.String()
}

// same is a list of the cases that do not differ.
func same(cases []Case) string {
	var b strings.Builder
	for _, c := range cases {
		if c.Differs == "" {
			fmt.Fprintf(&b, "* **%s** %s\n", c.ID, c.Shows)
		}
	}
	return b.String()
}

// cell keeps a text inside its cell of a table.
func cell(text string) string { return strings.ReplaceAll(text, "|", `\|`) }

package docs

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// usesTime finds timers, TTLs and windows in all SDKs, and Python's workflows that read a topic.
	usesTime = regexp.MustCompile(`\.send\(.*\b(after|at)=|@app\.window|@app\.workflow\(.*topics?=|expire_after_|send_after\(|[sS]end(After|At)\w*\(|[eE]xpireAfter|statefun\.Windows`)
	// statesOrder matches code and modules, but no comment that only names the setting.
	statesOrder = regexp.MustCompile(`sf\.App\(.*backlog_order="|(?m:^ *backlogOrder: )|BacklogOrder(:| =) `)
	// sdkSuffix ends the folder of an example that shares its module with other languages.
	sdkSuffix = regexp.MustCompile(`-(python|go|typescript|java|official)$`)
)

// program is the code of an application, with its module if it has one.
type program struct{ name, code, module string }

// programsOfPages returns the blocks that are whole programs. A Python block without an App of its
// own belongs to the program before it.
func programsOfPages(t *testing.T) (programs []program) {
	t.Helper()
	for _, file := range tracked(t, "docs/*.md", "*README.md") {
		p, err := readPage(file)
		if err != nil {
			t.Fatal(err)
		}
		var modules strings.Builder
		for _, b := range p.blocks {
			if b.language == "yaml" {
				modules.WriteString(b.text)
			}
		}
		last := -1
		for _, b := range p.blocks {
			switch {
			case b.language == "python" && strings.Contains(b.text, "sf.App("):
				last, programs = len(programs), append(programs, program{name: file, code: b.text})
			case b.language == "python" && last >= 0:
				programs[last].code += b.text
			case b.language == "go" && strings.Contains(b.text, "func main()"):
				programs = append(programs, program{file, b.text, modules.String()})
			}
		}
	}
	return programs
}

// programsOfExamples returns each source file. A file without an App of its own has its setting in
// another file of the example, or in the folder that the example's languages share.
func programsOfExamples(t *testing.T) (programs []program) {
	t.Helper()
	read := func(files ...string) string {
		var all []byte
		for _, file := range files {
			text, err := os.ReadFile(filepath.Join(root, file))
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, text...)
		}
		return string(all)
	}
	for _, file := range tracked(t, "examples/*/*") {
		if !slices.Contains([]string{".py", ".go", ".ts", ".js", ".java"}, path.Ext(file)) || strings.HasSuffix(file, "_test.go") {
			continue
		}
		p, folder := program{name: file, code: read(file)}, "examples/"+strings.Split(file, "/")[1]
		if !strings.Contains(p.code, "sf.App(") {
			p.module = read(tracked(t, folder, sdkSuffix.ReplaceAllString(folder, ""))...)
		}
		programs = append(programs, p)
	}
	return programs
}

func TestProgramsThatUseTimeStateTheirBacklogOrder(t *testing.T) {
	t.Parallel()
	found := 0
	for _, p := range append(programsOfPages(t), programsOfExamples(t)...) {
		use := usesTime.FindString(p.code)
		if use == "" {
			continue
		}
		if found++; !statesOrder.MatchString(p.code + p.module) {
			t.Errorf("a program of %s has %q, and states no backlog order: choose one by the table in docs/write/timers.md", p.name, use)
		}
	}
	if found < 30 {
		t.Errorf("only %d programs were found to use time", found)
	}
}

// By time, output has the timestamp of its input. So after each restart, status would report the old
// timestamps in a topic that the program both writes and reads.
func TestProgramsByTimeDoNotReadTheirOwnOutput(t *testing.T) {
	t.Parallel()
	publishes, found := regexp.MustCompile(`\.publish\(("[^"]+")`), 0
	for _, p := range append(programsOfPages(t), programsOfExamples(t)...) {
		if !strings.Contains(p.code, `backlog_order="time")`) {
			continue
		}
		for _, written := range publishes.FindAllStringSubmatch(p.code, -1) {
			if found++; regexp.MustCompile(`topic=(\[[^]]*|\{[^}]*|sf\.Topic\()?` + regexp.QuoteMeta(written[1])).MatchString(p.code) {
				t.Errorf("a program of %s goes by time and reads its own topic %s: send a message, or state arrival", p.name, written[1])
			}
		}
	}
	if found < 10 {
		t.Errorf("only %d outputs were found in programs that go by time", found)
	}
}

func TestProgramsInGoStopAtSIGTERM(t *testing.T) {
	t.Parallel()
	found := 0
	for _, p := range append(programsOfPages(t), programsOfExamples(t)...) {
		if !strings.Contains(p.code, "func main()") {
			continue
		}
		endsByItself := strings.Contains(p.code, "context.WithCancel(context.Background())")
		hasCommands := strings.Contains(p.code, "worker.Main(") || strings.Contains(p.code, "sf.Main(")
		if found++; !endsByItself && !hasCommands && !strings.Contains(p.code, "os.Interrupt, syscall.SIGTERM)") {
			t.Errorf("a main of %s does not end its context at SIGTERM, so a deployment would cut its calls off", p.name)
		}
	}
	if found < 10 {
		t.Errorf("only %d programs in Go were found", found)
	}
}

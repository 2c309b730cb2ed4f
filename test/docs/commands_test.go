package docs

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/process"
)

// programs builds what pages run, each once.
type programs struct {
	t      *testing.T
	folder string
	flags  map[string]string // what a program run by go run says of its flags
}

// built is the command statefun-kafka.
var built = sync.OnceValues(func() (string, error) {
	path := filepath.Join(run.folder, "statefun-kafka")
	return path, process.Build(run.ctx, path)
})

func statefunKafka(t *testing.T) string {
	t.Helper()
	path, err := built()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// wrong says why a program would not understand a command; empty if it would, or if the command is not of this repository.
func (p *programs) wrong(c *command) string {
	words := c.words
	switch name := words[0]; {
	case len(words) > 1 && name == "statefun-kafka" && (words[1] == "serve" || words[1] == "module"):
		return wrongForPython(p.t, words[1], words[2:])
	case len(words) > 1 && (name == "statefun-kafka" || name == "bin/statefun-kafka"):
		// All flags are parsed before the help is shown, and nothing runs.
		return p.ask(statefunKafka(p.t), append([]string{words[1], "--help"}, words[2:]...)...)
	case len(words) > 1 && name == "make":
		return p.ask("make", append([]string{"-n"}, words[1:]...)...)
	case len(words) > 2 && name == "go" && words[1] == "run" && strings.HasPrefix(words[2], "./"):
		return p.wrongFlags(words[2], words[3:])
	}
	return ""
}

// ask runs a program that only answers, and returns what it says if it fails.
func (p *programs) ask(program string, args ...string) string {
	cmd := exec.CommandContext(p.t.Context(), program, args...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		first, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
		return fmt.Sprintf("%v: %s", err, first)
	}
	return ""
}

// flagLine is the line that package flag writes for a flag.
var flagLine = regexp.MustCompile(`(?m)^  -(\S+)`)

// wrongFlags checks the package of go run, and its flags if the command has some.
func (p *programs) wrongFlags(folder string, args []string) string {
	if len(args) == 0 {
		return p.ask("go", "list", folder)
	}
	if _, ok := p.flags[folder]; !ok {
		binary := filepath.Join(p.folder, filepath.Base(folder))
		if problem := p.ask("go", "build", "-o", binary, folder); problem != "" {
			return problem
		}
		var usage bytes.Buffer
		cmd := exec.CommandContext(p.t.Context(), binary, "-h")
		cmd.Stdout, cmd.Stderr = &usage, &usage
		_ = cmd.Run() // programs differ in the exit code of their help
		p.flags[folder] = usage.String()
	}
	known := map[string]bool{}
	for _, match := range flagLine.FindAllStringSubmatch(p.flags[folder], -1) {
		known[match[1]] = true
	}
	for _, arg := range args {
		name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if strings.HasPrefix(arg, "-") && !known[name] {
			return "unknown flag " + arg
		}
	}
	return ""
}

func newPrograms(t *testing.T) *programs {
	return &programs{t: t, folder: t.TempDir(), flags: map[string]string{}}
}

func TestCommandsAreUnderstood(t *testing.T) {
	programs := newPrograms(t)
	checked := 0
	for _, p := range manual(t) {
		for _, c := range commands(p) {
			if why := programs.wrong(&c); why != "" {
				t.Errorf("%s:%d: %s: %s", c.page, c.line, &c, why)
			}
			if ours(c.String() + " ") {
				checked++
			}
		}
	}
	t.Logf("%d commands", checked)
	if checked < 50 {
		t.Errorf("only %d commands were found", checked)
	}
}

func TestAWrongCommandIsFound(t *testing.T) {
	programs := newPrograms(t)
	page := "```sh\nstatefun-kafka %s\n```\nand `go run ./examples/greeter-go %s`, or `make %s`."
	for _, c := range commands(parse("docs/a.md", fmt.Sprintf(page, "topics --module m.yaml --topic a:1", "-addr 127.0.0.1:0", "build"))) {
		if why := programs.wrong(&c); why != "" {
			t.Errorf("%s is right, and not %s", &c, why)
		}
	}
	found := commands(parse("docs/a.md", fmt.Sprintf(page, "topics --modules m.yaml", "-address x", "biuld")))
	found = append(found, commands(parse("docs/a.md", "`statefun-kafka topic`, `statefun-kafka topics --topic`, `go run ./examples/none`"))...)
	for _, c := range found {
		why := programs.wrong(&c)
		if why == "" {
			t.Errorf("%s is taken for a right command", &c)
		}
		t.Logf("%s:%d: %s: %s", c.page, c.line, &c, why)
	}
	if len(found) != 6 {
		t.Errorf("%d commands were found, not 6", len(found))
	}
}

package docs

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// programs asks the programs of this repository whether they understand commands.
type programs struct {
	t       *testing.T
	answers map[string]string // by the command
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
	case len(words) > 1 && name == "statefun-kafka" && (words[1] == "serve" || words[1] == "module" || words[1] == "check"):
		return wrongForPython(words[1], words[2:])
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

// ask runs a program that only answers, once for the same arguments, and returns what it says if it fails.
func (p *programs) ask(program string, args ...string) string {
	cmd := exec.CommandContext(p.t.Context(), program, args...)
	cmd.Dir = root
	answer, asked := p.answers[cmd.String()]
	if asked {
		return answer
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		first, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
		answer = fmt.Sprintf("%v: %s", err, first)
	}
	p.answers[cmd.String()] = answer
	return answer
}

// usageOf is what a program of this repository says of its flags, or what the compiler says of it. Unlike go build, go run keeps the program
// in the build cache, so it is linked only after a change. Tests that need the same program wait for the first one to link it.
func usageOf(folder string) string {
	usage, _ := askForUsage(folder) // programs differ in the exit code of their help
	return string(usage)
}

var askForUsage = onceEach(func(folder string) ([]byte, error) {
	cmd := exec.CommandContext(run.ctx, "go", "run", folder, "-h")
	cmd.Dir = root
	return cmd.CombinedOutput()
})

// flagLine is the line that package flag writes for a flag.
var flagLine = regexp.MustCompile(`(?m)^  -(\S+)`)

// wrongFlags checks the package of go run, and its flags if the command has some.
func (p *programs) wrongFlags(folder string, args []string) string {
	if len(args) == 0 {
		return p.ask("go", "list", folder)
	}
	usage, known := usageOf(folder), map[string]bool{}
	for _, match := range flagLine.FindAllStringSubmatch(usage, -1) {
		known[match[1]] = true
	}
	if len(known) == 0 {
		return "the program lists no flags: " + usage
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
	return &programs{t: t, answers: map[string]string{}}
}

// hasGoRunFlags tells whether a program must be linked to check a command. Those with flags in the manual have the whole worker in them.
func hasGoRunFlags(c *command) bool {
	return strings.HasPrefix(c.String(), "go run ./") && len(c.words) > 3
}

// checkCommands checks the chosen commands of the manual, of which at least some must be of this repository.
func checkCommands(t *testing.T, atLeast int, chosen func(c *command) bool) {
	t.Helper()
	programs := newPrograms(t)
	checked := 0
	for _, p := range manual(t) {
		for _, c := range commands(p) {
			if !chosen(&c) {
				continue
			}
			if why := programs.wrong(&c); why != "" {
				t.Errorf("%s:%d: %s: %s", c.page, c.line, &c, why)
			}
			if ours(c.String() + " ") {
				checked++
			}
		}
	}
	t.Logf("%d commands", checked)
	if checked < atLeast {
		t.Errorf("only %d commands were found", checked)
	}
}

func TestCommandsAreUnderstood(t *testing.T) {
	t.Parallel()
	checkCommands(t, 50, func(c *command) bool { return !hasGoRunFlags(c) })
}

func TestSlowFlagsOfGoRunAreUnderstood(t *testing.T) {
	t.Parallel()
	checkCommands(t, 10, hasGoRunFlags)
}

func TestAWrongCommandIsFound(t *testing.T) {
	t.Parallel()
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

package docs

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// reader types the commands of pages, in a folder that has the examples and the program where a checkout has them. Only the ports are
// others than those of the pages: free ones.
type reader struct {
	t           *testing.T
	folder      string
	functions   string // where functions listen
	scripts     string // the folder with the commands of a virtual environment that is active, if one is
	ports       *strings.Replacer
	environment []string
	printed     string // by the last command that ended
	background  []*process.Process
	// after is what happens behind a command that holds a text, where a page relies on the pace of a person.
	after map[string]func()
}

func newReader(t *testing.T) *reader {
	t.Helper()
	broker, functions, bank := realkafka.FreeAddress(t), realkafka.FreeAddress(t), realkafka.FreeAddress(t)
	clients, registry := realkafka.FreeAddress(t), realkafka.FreeAddress(t)
	_, port, _ := net.SplitHostPort(functions)
	_, bankPort, _ := net.SplitHostPort(bank)
	r := &reader{t: t, folder: t.TempDir(), functions: functions}
	r.ports = strings.NewReplacer("127.0.0.1:9092", broker, "kafka:9092", broker, "127.0.0.1:8000", functions, "port=8000", "port="+port,
		"127.0.0.1:8001", bank, "127.0.0.1:8080", clients, "127.0.0.1:8081", registry,
		`"127.0.0.1", 8001`, `"127.0.0.1", `+bankPort, "/var/lib", filepath.Join(r.folder, "var"))
	r.environment = append(os.Environ(), "STATEFUN_BROKER_ADDR="+broker, "STATEFUN_ADDR="+broker, "STATEFUN_ADMIN_ADDR="+realkafka.FreeAddress(t),
		"STATEFUN_WEB_ADDR="+clients, "STATEFUN_TIMEOUT="+wait.Patience.String(), "PYTHONDONTWRITEBYTECODE=1")
	examples := tracked(t, "examples/greeter", "examples/cart-official", "examples/order-python", "examples/own-requests", "examples/payments",
		"examples/payments-python", "examples/accounts-python", "examples/billing-python", "examples/time-python", "examples/windows-python", "examples/shoppingcart/module.yaml",
		"examples/agent-python", "examples/revenue-python")
	for _, file := range examples {
		r.copy(file, file)
	}
	r.copy("examples/greeter/module.yaml", "module.yaml")
	r.must(os.Mkdir(filepath.Join(r.folder, "bin"), 0o755))
	r.must(os.Symlink(statefunKafka(t), filepath.Join(r.folder, "bin", "statefun-kafka")))
	t.Cleanup(r.leave)
	return r
}

// linkPython puts an interpreter where a page has it, with packages that are installed already.
func (r *reader) linkPython(at string) {
	r.t.Helper()
	interpreter, err := sdks.Python(r.t.Context())
	r.must(err)
	r.must(os.Symlink(filepath.Dir(filepath.Dir(interpreter)), filepath.Join(r.folder, at)))
}

func (r *reader) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// copy puts a file of the repository into the reader's folder.
func (r *reader) copy(from, to string) {
	r.t.Helper()
	text, err := os.ReadFile(filepath.Join(root, from))
	r.must(err)
	to = filepath.Join(r.folder, to)
	r.must(os.MkdirAll(filepath.Dir(to), 0o755))
	r.must(os.WriteFile(to, []byte(r.ports.Replace(string(text))), 0o644))
}

// change replaces a text in a file of the reader's folder.
func (r *reader) change(file, from, to string) {
	r.t.Helper()
	path := filepath.Join(r.folder, file)
	text, err := os.ReadFile(path)
	r.must(err)
	if !strings.Contains(string(text), from) {
		r.t.Fatalf("%s does not have %q", file, from)
	}
	r.must(os.WriteFile(path, []byte(strings.Replace(string(text), from, to, 1)), 0o644))
}

// awaitAnswer asks a command that changes nothing until what it prints matches a pattern.
func (r *reader) awaitAnswer(question, pattern string) {
	r.t.Helper()
	wanted := regexp.MustCompile(pattern)
	wait.Until(r.t, question+" to print "+pattern, func() bool {
		out, err := r.command(&shell(question)[0]).Output()
		return err == nil && wanted.Match(out)
	})
}

// holdTheCart keeps the cart of the quickstart from being called until both items wait for it. On a machine that stalls between the two, the
// reminder of the first would rightly come before the second.
func (r *reader) holdTheCart() {
	r.after = map[string]func(){
		"-kafka dev ": func() { r.enter("bin/statefun-kafka pause --function example/cart --yes") },
		"-kafka send ": func() {
			r.awaitAnswer("bin/statefun-kafka backlog", `example/cart +2 `)
			r.enter("bin/statefun-kafka resume --function example/cart --yes")
		},
	}
}

// do types a command, and waits until it has ended, or until it is ready if it stays.
func (r *reader) do(c *command) {
	r.t.Helper()
	log, printed := filepath.Join(r.t.TempDir(), "log"), filepath.Join(r.t.TempDir(), "printed")
	out, err := os.Create(printed)
	r.must(err)
	defer out.Close()
	if c.words[0] == "go" {
		usageOf(c.words[2]) // the compiler shows no progress, so its work is done before the wait begins
	}
	cmd := r.command(c)
	cmd.Stdout = out
	p, err := process.Start(c.String(), log, cmd)
	r.must(err)
	says := func(words ...string) bool {
		text, err := os.ReadFile(printed)
		r.must(err)
		r.printed = string(text)
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(r.printed, w) || p.Find(w) != "" })
	}
	switch {
	case stays(c):
		r.background = append(r.background, p)
		r.await(p, c, func() bool { return says(ready(c)) })
		return
	case endless(c): // it is interrupted after its first record
		r.await(p, c, func() bool { return says("=") && strings.HasSuffix(r.printed, "\n") })
		r.must(p.Signal(syscall.SIGINT))
	}
	for before := ""; !p.AwaitEnd(); before = r.printed {
		// Pytest computes for seconds, which a busy machine makes a minute. Each test that it reports is progress.
		if says(); c.words[0] != "pytest" || r.printed == before {
			p.Kill()
			r.t.Fatalf("%s:%d: %s does not end:\n%s\n%s", c.page, c.line, c, r.printed, p.Tail(20))
		}
	}
	if says(); p.Err() != nil {
		r.t.Errorf("%s:%d: %s ends with %v:\n%s\n%s", c.page, c.line, c, p.Err(), r.printed, p.Tail(20))
	}
	if c.into != "" {
		r.must(os.WriteFile(filepath.Join(r.folder, c.into), []byte(r.printed), 0o644))
	}
	r.t.Logf("$ %s\n%s", c, r.printed)
}

// command is what the shell would start.
func (r *reader) command(c *command) *exec.Cmd {
	var words []string
	for _, word := range c.words {
		words = append(words, r.ports.Replace(word))
	}
	if _, err := os.Stat(filepath.Join(r.scripts, words[0])); r.scripts != "" && err == nil {
		words[0] = filepath.Join(r.scripts, words[0])
	}
	if words[0] == "statefun-kafka" {
		words[0] = "bin/statefun-kafka"
	}
	if strings.HasPrefix(words[0], "bin/") {
		words[0] = filepath.Join(r.folder, words[0])
	}
	cmd := exec.Command(words[0], words[1:]...)
	if words[0] == "go" { // it needs the module, and listens where the page's copy of module.yaml says
		cmd.Dir, cmd.Env, cmd.Args = root, r.environment, append(cmd.Args, "--addr", r.functions)
		return cmd
	}
	// A cache folder of its own keeps send from another dev on this machine that runs the same application.
	cmd.Dir, cmd.Env = r.folder, append(slices.Clone(r.environment), "XDG_CACHE_HOME="+r.folder)
	return cmd
}

// stays tells whether a command runs until it is stopped.
func stays(c *command) bool {
	return slices.ContainsFunc([]string{"-kafka dev ", "-kafka run ", "-kafka broker ", "go run ./examples/", "python examples/", "-kafka serve ", "-m gunicorn "},
		func(s string) bool { return strings.Contains(c.String()+" ", s) })
}

// ready is what a program that stays says when it can be used.
func ready(c *command) string {
	switch text := c.String(); {
	case strings.Contains(text, "-kafka broker"):
		return "broker started"
	case strings.Contains(text, "-kafka serve "):
		return " at http://"
	case strings.Contains(text, "-kafka "):
		return "partitions run"
	case strings.Contains(text, "-m gunicorn "):
		return "Listening at"
	case strings.Contains(text, "python "):
		return "Running on"
	}
	return "functions are served"
}

// endless tells whether a command shows records until it is stopped.
func endless(c *command) bool {
	return strings.Contains(c.String(), "-kafka tail ") && !slices.Contains(c.words, "--max") && !slices.Contains(c.words, "--timeout")
}

// await waits until a program that runs is where it should be.
func (r *reader) await(p *process.Process, c *command, met func() bool) {
	r.t.Helper()
	if !wait.Eventually(r.t.Context(), func() bool { return met() || p.Ended() }) || !met() {
		r.t.Fatalf("%s:%d: %s is not ready (ended: %v):\n%s\n%s", c.page, c.line, c, p.Ended(), r.printed, p.Tail(20))
	}
}

// leave stops what runs, the youngest first.
func (r *reader) leave() {
	for len(r.background) > 0 {
		r.stopLast()
	}
}

// stopLast stops the program that was started last, as Ctrl-C does.
func (r *reader) stopLast() {
	last := len(r.background) - 1
	p := r.background[last]
	r.background = r.background[:last]
	if err := syscall.Kill(-p.PID(), syscall.SIGINT); err != nil && !p.Ended() { // go run has a child
		r.t.Errorf("stop %s: %v", p.Name, err)
	}
	if !p.AwaitEnd() {
		r.t.Errorf("%s does not stop:\n%s", p.Name, p.Tail(20))
		p.Kill()
	}
}

// section is the part of a page under a heading, up to the next one of its level.
func section(t *testing.T, p *page, title string) []block {
	t.Helper()
	_, before, found := strings.Cut("\n"+p.prose, "\n"+title+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", p.path, title)
	}
	first := lineOf(p.prose, len(p.prose)-len(before))
	last := first + strings.Count(before, "\n")
	if end := strings.Index(before, "\n"+title[:strings.Index(title, " ")+1]); end >= 0 {
		last = lineOf(p.prose, len(p.prose)-len(before)+end)
	}
	return slices.DeleteFunc(slices.Clone(p.blocks), func(b block) bool { return b.line < first || b.line > last })
}

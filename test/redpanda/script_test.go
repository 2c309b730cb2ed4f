package redpanda

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// dockerStandIn hands its arguments to the test, and ends with the test's answer.
const dockerStandIn = `#!/bin/sh
cd "${0%/*}" || exit
echo "$*" > unfinished && mv unfinished request
while [ -e request ]; do sleep 0.02; done
cat output
exit "$(cat code)"
`

const runClient = "compose run --rm --no-deps -T greetings "

// checkDemo runs scripts/check-demo, and lets docker answer each of its commands.
func checkDemo(t *testing.T, docker func(arguments string) (output string, code int)) *process.Process {
	folder := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	write("docker", dockerStandIn)
	cmd := exec.Command(root + "scripts/check-demo")
	cmd.Env = append(os.Environ(), "PATH="+folder+":"+os.Getenv("PATH"), "TMPDIR="+folder)
	script, answered := process.Run(t, folder, "check-demo", cmd), 0
	wait.WithProgress(t, "the end of the script", func() (int, bool) {
		if request, err := os.ReadFile(filepath.Join(folder, "request")); err == nil {
			output, code := docker(strings.TrimSpace(string(request)))
			write("output", output)
			write("code", fmt.Sprint(code))
			os.Remove(filepath.Join(folder, "request"))
			answered++
		}
		return answered, script.Ended()
	})
	return script
}

// containers plays Docker Compose with the processes of a demo.
type containers struct {
	*demo
	first, second *process.Worker
	sender        *process.Process
	kills         int
	topics        map[string]string // what the script has last read, by the flag that names the topic
}

func (c *containers) docker(arguments string) (output string, code int) {
	if rest, ok := strings.CutPrefix(arguments, runClient); ok {
		return c.client(strings.Fields(rest))
	}
	switch arguments {
	case "compose up --build --detach":
		c.first, c.second = c.startWorker("worker-1"), c.startWorker("worker-2")
		c.startSender()
	case "compose kill -s KILL worker-1":
		c.first.Kill()
		c.kills++
	case "compose up --detach --wait --no-deps worker-1":
		c.first = c.startWorker("worker-1")
	case "compose stop names":
		c.sender.Kill()
	case "compose stop worker-1 worker-2":
		if err := errors.Join(c.first.Stop(), c.second.Stop()); err != nil {
			c.t.Error(err)
		}
	case "compose logs --tail=100", "compose down --volumes": // the end of the test does both
	default:
		c.t.Fatalf("the test cannot play docker %s", arguments)
	}
	return "", 0
}

// startSender runs the pipeline of the service names. Its loop ends when its reader is killed.
func (c *containers) startSender() {
	text, program, _ := strings.Cut(services(c.t)["names"].Command[0], "| statefun-kafka ")
	loop, send := exec.Command("sh", "-c", strings.ReplaceAll(text, "$$", "$")), c.command("", strings.Fields(program)...)
	reader, writer, err := os.Pipe()
	if err != nil {
		c.t.Fatal(err)
	}
	defer reader.Close()
	defer writer.Close()
	loop.Stdout, send.Stdin = writer, reader
	process.Run(c.t, c.folder, "loop", loop)
	c.sender = process.Run(c.t, c.folder, "sender", send)
}

func (c *containers) client(arguments []string) (output string, code int) {
	var problems strings.Builder
	cmd := c.command("", arguments...)
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		c.t.Logf("%s: %v\n%s", arguments, err, &problems)
		code = 1
	}
	if arguments[0] == "tail" {
		c.topics[arguments[1]] = string(out)
	}
	return string(out), code
}

// replay answers each read with a topic of the finished run, in which one text is replaced.
func (c *containers) replay(old, replacement string) func(string) (string, int) {
	return func(arguments string) (string, int) {
		if rest, ok := strings.CutPrefix(arguments, runClient+"tail "); ok {
			return strings.Replace(c.topics[strings.Fields(rest)[0]], old, replacement, 1), 0
		}
		return "", 0
	}
}

func TestTheScriptOfCIChecksTheCounts(t *testing.T) {
	c := &containers{demo: startDemo(t), topics: map[string]string{}}
	if script := checkDemo(t, c.docker); script.Err() != nil || c.kills != 1 || script.Count("greeted exactly once") != 1 {
		t.Fatalf("the script has ended with %v after %d kills", script.Err(), c.kills)
	}

	visit := func(n int) string { return fmt.Sprintf("Ada=Hello Ada, visit number %d\n", n) }
	last := strings.Count(c.topics["--topic=names"], "Ada=")
	for name, fault := range map[string]struct{ old, replacement, want string }{
		"a gap":                    {visit(2), "", "lacks these records: Ada=Hello Ada, visit number 2"},
		"a lost name":              {visit(last), "", "lacks these records: Ada=Hello Ada"},
		"a double greeting":        {visit(2), visit(2) + visit(2), "doubled"},
		"a name that counts twice": {visit(last), visit(last) + visit(last+1), "doubled"},
		"a read that ends early":   {"Ada=end\n", "", "lacks these records: Ada=end"},
	} {
		t.Run(name, func(t *testing.T) {
			if script := checkDemo(t, c.replay(fault.old, fault.replacement)); script.Code() != 1 || script.Count(fault.want) == 0 {
				t.Errorf("the script has ended with %d, want 1 and %q", script.Code(), fault.want)
			}
		})
	}
}

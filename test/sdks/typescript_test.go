package sdks

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const typeScriptExample = "../../examples/accounts-typescript"

// TestTheTypeScriptExampleRuns runs it with its module, and with one more line that has a bug.
func TestTheTypeScriptExampleRuns(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	const head = "function account(context: Context, message: Message): void {\n"
	source := readExample(t, "accounts.ts")
	before, after, found := strings.Cut(source, head)
	if !found {
		t.Fatalf("the example lacks %q", head)
	}
	example := compileTypeScript(t, before+head+`if (context.self.id === "bug") throw new RangeError("no such plan");`+"\n"+after)
	failure := fmt.Sprintf("RangeError: no such plan (accounts.ts:%d in account)", strings.Count(before, "\n")+2)
	program, err := built()
	if err != nil {
		t.Fatal(err)
	}
	port, web := freePort(t), freePort(t)
	run := func(name string, command ...string) *process.Process {
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Dir, cmd.Env = example, append(os.Environ(), "PORT="+port, "WEB_PORT="+web)
		return process.Run(t, folder, name, cmd)
	}
	server := run("typescript", "node", "--enable-source-maps", "dist/accounts.js")
	awaitPort(t, port)
	dev := run("dev-typescript", program, "dev", "--module", "module.yaml", "--broker-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0")
	_, admin := dev.AwaitDev(t)
	awaitPort(t, web)

	// A refused payment has no effect, and does not hold up the next one.
	for _, step := range []struct{ body, status, answer string }{
		{`{"cents": 500}`, "200", `{"balance":500}`},
		{`{"cents": "5"}`, "400", "cents: want a whole number"},
		{`{"cents": 200}`, "200", `{"balance":700}`},
	} {
		if got := pay(t, web, "c-7", step.body, "wait=60"); !strings.HasPrefix(got, step.status) || !strings.Contains(got, step.answer) {
			t.Errorf("%s is answered with %s, want %s %s", step.body, got, step.status, step.answer)
		}
	}
	pay(t, web, "bug", `{"cents": 1}`, "respond-async")
	if server.Await(t.Context(), "example/account", "no such plan") == "" || dev.Await(t.Context(), failure) == "" {
		t.Fatalf("the logs of server and worker do not both have %s", failure)
	}
	wait.Until(t, "the exception in status", func() bool {
		// The text counts, whatever the exit code.
		out, _ := exec.CommandContext(t.Context(), program, "status", "--admin", "http://"+strings.TrimPrefix(admin, "http://")).Output()
		return strings.Contains(string(out), failure)
	})
}

func readExample(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(typeScriptExample, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// compileTypeScript checks the types of a copy of the example with this source, and returns its
// folder. In place of npm install, it links the packages that the example names.
func compileTypeScript(t *testing.T, source string) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	modules, err := sdks.NodeModules(t.Context(), "functions")
	must(err)
	example := t.TempDir()
	must(os.WriteFile(filepath.Join(example, "accounts.ts"), []byte(source), 0o644))
	for _, name := range []string{"package.json", "tsconfig.json", "module.yaml"} {
		must(os.WriteFile(filepath.Join(example, name), []byte(readExample(t, name)), 0o644))
	}
	var manifest struct{ Dependencies, DevDependencies map[string]string }
	must(json.Unmarshal([]byte(readExample(t, "package.json")), &manifest))
	for _, packages := range []map[string]string{manifest.Dependencies, manifest.DevDependencies} {
		for name, version := range packages {
			from, link := filepath.Join(modules, name), filepath.Join(example, "node_modules", name)
			if path, local := strings.CutPrefix(version, "file:"); local {
				from, err = filepath.Abs(filepath.Join(typeScriptExample, path))
				must(err)
			} else if text, _ := os.ReadFile(filepath.Join(from, "package.json")); !strings.Contains(string(text), `"version": "`+version+`"`) {
				t.Fatalf("the example needs %s %s: name the same version in adapters/javascript/package.json", name, version)
			}
			must(os.MkdirAll(filepath.Dir(link), 0o755))
			must(os.Symlink(from, link))
		}
	}
	tsc := exec.CommandContext(t.Context(), "node", filepath.Join(modules, "typescript", "bin", "tsc"), "--project", example)
	if out, err := tsc.CombinedOutput(); err != nil {
		t.Fatalf("tsc: %v\n%s", err, out)
	}
	return example
}

func awaitPort(t *testing.T, port string) {
	t.Helper()
	wait.Until(t, "a server at port "+port, func() bool {
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		return err == nil && conn.Close() == nil
	})
}

// pay posts a payment, and returns the status and the body of the answer.
func pay(t *testing.T, port, id, body, prefer string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://127.0.0.1:"+port+"/example/account/"+id, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{"Content-Type": {"application/json"}, "Prefer": {prefer}}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.Status + " " + string(text)
}

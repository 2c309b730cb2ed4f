package sdks

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// withLibraries is a command of the Python that has Django, pandas and the others, and today's SDK.
func withLibraries(t *testing.T, env string, args ...string) *exec.Cmd {
	t.Helper()
	python, err := sdks.DataLibraries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(python, args...)
	cmd.Env = append(os.Environ(), "PYTHONPATH=../../python/src", "PYTHONDONTWRITEBYTECODE=1", env)
	return cmd
}

// releasedSDK is the variable that names a folder with the Python package of the previous release.
func releasedSDK(t *testing.T) string {
	t.Helper()
	return "RELEASED_SDK=" + process.Unpack(t, "../..", process.Previous+":python/src")
}

func outputOf(t *testing.T, cmd *exec.Cmd) []byte {
	t.Helper()
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return out
}

func TestStepsReturnTheValuesOfLibraries(t *testing.T) {
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	t.Parallel()
	outputOf(t, withLibraries(t, releasedSDK(t), "-m", "pytest", "-q", "-p", "no:cacheprovider", "libraries"))
}

// databaseShop is libraries/shop.py with a broker, a worker and PostgreSQL.
type databaseShop struct {
	t                       *testing.T
	program, broker, module string
	database                *debian.Postgres
	worker                  *process.Worker
	outputs                 int
}

func startDatabaseShop(t *testing.T) *databaseShop {
	if testing.Short() {
		t.Skip("runs processes; not with -short")
	}
	t.Parallel()
	program, err := built()
	if err != nil {
		t.Fatal(err)
	}
	s := &databaseShop{t: t, program: program, module: filepath.Join(t.TempDir(), "module.yaml"), database: debian.RunPostgres(t)}
	broker := process.Run(t, folder, "broker", exec.Command(program, "broker", "--addr", "127.0.0.1:0", "--log-format", "json",
		"--topic", "orders:1", "--topic", "questions:1", "--topic", "out:1"))
	if s.broker, err = broker.AwaitAttribute(t.Context(), "broker"); err != nil {
		t.Fatal(err)
	}
	env, address := fmt.Sprint("DATABASE_PORT=", s.database.Port), realkafka.FreeAddress(t)
	_, port, _ := net.SplitHostPort(address)
	functions := process.Run(t, folder, "shop", withLibraries(t, env, "-m", "statefun_kafka", "serve", "libraries/shop.py", "--port", port))
	text := outputOf(t, withLibraries(t, env, "-m", "statefun_kafka", "module", "libraries/shop.py", "--brokers", s.broker, "--url", "http://"+address))
	if err := os.WriteFile(s.module, text, 0o600); err != nil || functions.Await(t.Context(), "served at") == "" {
		t.Fatal(err, functions.Tail(20))
	}
	s.startWorker()
	return s
}

func (s *databaseShop) startWorker() {
	s.worker = process.RunWorker(s.t, folder, "shop-worker", exec.Command(s.program, "run", "--module", s.module, "--worker-id", "w",
		"--state-dir", s.t.TempDir(), "--admin-addr", "127.0.0.1:0", "--log-format", "json"))
	s.must(s.worker.AwaitReady(s.t.Context()))
}

func (s *databaseShop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *databaseShop) send(topic, id, value string) {
	outputOf(s.t, exec.Command(s.program, "send", "--brokers", s.broker, "--topic", topic, id+"="+value))
}

// expect sends a record, and compares the output that it causes with a pattern.
func (s *databaseShop) expect(topic, id, value, pattern string) {
	s.t.Helper()
	s.send(topic, id, value)
	s.outputs++
	out := outputOf(s.t, exec.CommandContext(wait.Context(s.t), s.program, "tail", "--brokers", s.broker, "--topic", "out", "--from-start",
		"--max", strconv.Itoa(s.outputs)))
	if !regexp.MustCompile(id + ".*" + pattern).Match(out) {
		s.t.Fatalf("no output of %s matches %s:\n%s", id, pattern, out)
	}
}

// awaitAnswer repeats a command for the worker until it has an exit code and prints a pattern.
func (s *databaseShop) awaitAnswer(code int, pattern string, args ...string) {
	s.t.Helper()
	var out []byte
	if !wait.Eventually(s.t.Context(), func() bool {
		cmd := exec.Command(s.program, append(args, "--admin", "http://"+s.worker.Admin())...)
		out, _ = cmd.CombinedOutput()
		return cmd.ProcessState.ExitCode() == code && regexp.MustCompile(pattern).Match(out)
	}) {
		s.t.Fatalf("%q does not exit with %d and print %s:\n%s", args, code, pattern, out)
	}
}

func TestStepsUseADatabaseThroughItsRestarts(t *testing.T) {
	s := startDatabaseShop(t)
	s.expect("orders", "asyncpg", "pay", `Payment\(id=UUID\('d41d8cd9-`)
	s.expect("orders", "pandas", "total", `\b3\b`)
	for _, c := range []struct{ topic, code string }{{"orders", "blocking"}, {"orders", "awaiting"}, {"orders", "threaded"}, {"questions", "plain"}} {
		s.expect(c.topic, c.code+"-before", c.code, "True")
		s.must(s.database.Restart(t.Context()))
		s.expect(c.topic, c.code+"-after", c.code, "True")
	}
}

func TestARunThatTheDatabaseHasFailedIsReportedUntilItsRetry(t *testing.T) {
	const problem, place = "1 run of shop/order has failed in the last hour", `raised at \S*shop.py:\d+ in `
	s := startDatabaseShop(t)
	s.expect("orders", "card", "decline", "declined")
	s.awaitAnswer(0, "all is well", "status", "--check")
	s.must(s.database.Stop())
	s.expect("orders", "o-1", "awaiting", "OperationalError")
	s.awaitAnswer(1, problem+".*OperationalError.*\n.*workflows list", "status", "--check")

	s.must(s.worker.Stop())
	s.startWorker()
	s.awaitAnswer(1, problem, "status", "--check")
	s.awaitAnswer(0, place+"awaiting", "workflows", "show", "shop/order/o-1")
	for path, pattern := range map[string]string{"/": problem, "/address?function=shop/order&id=o-1": place} {
		wait.Until(t, path+" to show "+pattern, func() bool {
			_, page := s.worker.Get(path)
			return regexp.MustCompile(pattern).MatchString(page)
		})
	}

	s.must(s.database.Start(t.Context()))
	s.awaitAnswer(0, "retry shop/order/o-1", "workflows", "retry", "shop/order/o-1", "--yes")
	s.awaitAnswer(0, "all is well", "status", "--check") // The run is still under way.
	s.send("orders", "o-2", "insist")
	s.awaitAnswer(0, "last error: OSError.*"+place+"insist", "workflows", "show", "shop/order/o-2")
}

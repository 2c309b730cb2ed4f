package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// asProgram is set in the environment of a test binary that is to be the benchmark.
const asProgram = "BENCH_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	m.Run()
}

func TestAnInterruptedRunPrintsWhatItHasAndCleansUp(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			folder := t.TempDir()
			bench := startEndlessRun(t, folder)
			if err := bench.Signal(signal); err != nil {
				t.Fatal(err)
			}
			wait.Receive(t, "the end of the benchmark", bench.Done())
			out, err := os.ReadFile(bench.Log)
			if err != nil {
				t.Fatal(err)
			}
			const last = "\nThis report is incomplete: the run was interrupted before the end of the scenario latency-200.\n"
			if bench.Code() != 1 || !regexp.MustCompile(`\nstart: .*\n.*\n.*bare loop +official +exact\n`).Match(out) || !strings.HasSuffix(string(out), last) {
				t.Errorf("exit code %d, and the output is\n%s", bench.Code(), out)
			}
			if strings.Contains(string(out), "WRONG") {
				t.Errorf("the interrupted measurement is in the output:\n%s", out)
			}
			if left, err := os.ReadDir(folder); err != nil || len(left) > 0 {
				t.Errorf("the run has left %v, %v", left, err)
			}
		})
	}
}

// startEndlessRun returns when the benchmark has measured one scenario, and has begun one that takes ten minutes.
func startEndlessRun(t *testing.T, folder string) *process.Process {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	cmd := exec.Command(os.Args[0], "-brokers", cluster.ListenAddrs()[0], "-dir", folder, "-plots", filepath.Join(folder, "plots"), "-warm-up", "16",
		"-systems", "floor", "-scenarios", "start,latency-200", "-latency-for", "10m")
	cmd.Env = append(os.Environ(), asProgram+"=1")
	bench, err := process.Start("bench", filepath.Join(t.TempDir(), "log"), cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(bench.Kill)
	// The benchmark compiles its programs first, for which no time is long enough on a busy machine.
	for warm := false; !warm; {
		warm = wait.Eventually(t.Context(), func() bool { return bench.Ended() || bench.Find("warmed the broker up") != "" })
	}
	wait.Until(t, "the topic of the second scenario", func() bool {
		if bench.Ended() {
			t.Fatalf("the benchmark has ended:\n%s", bench.Tail(20))
		}
		topics, err := kadm.NewClient(client).ListTopics(t.Context())
		return err == nil && strings.Contains(strings.Join(topics.Names(), " "), "bench-out-latency-200")
	})
	return bench
}

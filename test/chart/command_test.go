package main

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
)

const token = "token-of-keda"

// webIngress listens on loopback and has no tokens, as that of a generated module.
const webIngress = `---
kind: statefun-kafka.v1/http-ingress
spec:
  listen: 127.0.0.1:8080
  functions:
    - {function: example/greeter, valueType: example/text, answer: false}
`

// patience is when a wait is taken for a hang.
const patience = time.Minute

// Three workers run with the arguments, variables and files of their pods, as far as this works without a container: paths lie in a
// folder of the test, and each has a port of its own.
func TestTheCommandOfThePodsRuns(t *testing.T) {
	program := filepath.Join(t.TempDir(), "statefun-kafka")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", program, "./cmd/statefun-kafka")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the worker: %v\n%s", err, out)
	}
	broker := start(t, exec.Command(program, "broker", "--addr=127.0.0.1:0", "--topic=names:4", "--log-format=json"), "broker")

	module, err := os.ReadFile(filepath.Join(root, "examples/greeter/module.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	module = append(module, webIngress...)
	objects := install(t, "web.enabled=true", "web.tokensSecret=greeter-web", "drain=1m30s", "replicaCount=3", "brokers="+broker.address, "standbyReplicas=1", "admin.tokensSecret=greeter-admin",
		"module="+strings.NewReplacer(",", `\,`, "{", `\{`).Replace(string(module)))
	set := workers(t, objects)
	modules := objects["ConfigMap/greeter-statefun-kafka-module"].typed.(*core.ConfigMap).Data
	tokens := map[string]string{"tokens": fmt.Sprintf("keda view %x\n", sha256.Sum256([]byte(token)))}
	volumes := map[string]map[string]string{"module": modules, "admin-tokens": tokens, "web-tokens": tokens}

	var all []*process
	for i := range int(*set.Spec.Replicas) {
		all = append(all, startWorker(t, program, fmt.Sprintf("%s-%d", set.Name, i), set.Spec.Template.Spec, volumes))
	}
	for _, w := range all {
		w.answers(t, "/readyz", nil)
		w.answers(t, "/healthz", nil)
	}
	// The answer is complete only if the worker that is asked reaches the two others.
	var backlog struct{ Total *float64 }
	all[2].answers(t, "/api/v1/backlog?complete=true", &backlog)
	if backlog.Total == nil {
		t.Error("the answer has no number where KEDA looks for it")
	}
	var found struct{ Workers []any }
	if all[1].answers(t, "/api/v1/workers", &found); len(found.Workers) != 3 {
		t.Errorf("a worker knows %d workers, want 3", len(found.Workers))
	}
	// This is how the manual gives kubectl exec the token.
	status := exec.CommandContext(t.Context(), program, "status", "--admin=http://"+all[0].address, "--token-file", "/dev/stdin")
	status.Stdin = strings.NewReader(token + "\n")
	if out, err := status.CombinedOutput(); err != nil {
		t.Errorf("status: %v\n%s", err, out)
	}
	// A worker stops within the grace period that the chart demands: its own tests show that on the virtual clock.
	for _, w := range all {
		if err := w.stop(); err != nil {
			t.Errorf("stop a worker: %v", err)
		}
	}
}

// startWorker runs the first container of a pod. volumes has the files of each volume.
func startWorker(t *testing.T, program, name string, pod core.PodSpec, volumes map[string]map[string]string) *process {
	t.Helper()
	place, container := t.TempDir(), pod.Containers[0]
	local := strings.NewReplacer("=/", "="+place+"/", ": /run/", ": "+place+"/run/", "=:9090", "=127.0.0.1:0", "0.0.0.0:8080", "127.0.0.1:0")
	for _, m := range container.VolumeMounts {
		files := map[string]string{}
		for file, content := range volumes[m.Name] {
			files[file] = local.Replace(content)
		}
		mount(t, place+m.MountPath, files)
	}
	cmd := exec.Command(program)
	for _, a := range container.Args {
		cmd.Args = append(cmd.Args, local.Replace(a))
	}
	cmd.Env = []string{"STATEFUN_LOG_FORMAT=json"}
	for _, e := range container.Env {
		if e.ValueFrom != nil {
			e.Value = name
		}
		cmd.Env = append(cmd.Env, e.Name+"="+e.Value)
	}
	printed, err := exec.CommandContext(t.Context(), program, "validate", "--print", place+"/etc/statefun-kafka").CombinedOutput()
	if err != nil || !strings.Contains(string(printed), "127.0.0.1:0") || !strings.Contains(string(printed), place+"/run/web/tokens") {
		t.Fatalf("the HTTP ingress lacks the chart's address or tokens (%v):\n%s", err, printed)
	}
	return start(t, cmd, "admin")
}

// mount writes files as the kubelet does for a ConfigMap: as links to links.
func mount(t *testing.T, folder string, files map[string]string) {
	t.Helper()
	const version = "..2026_01_31_12_00_00.123456789"
	err := os.MkdirAll(filepath.Join(folder, version), 0o755)
	for name, content := range files {
		err = firstError(err, os.WriteFile(filepath.Join(folder, version, name), []byte(content), 0o644), os.Symlink("..data/"+name, filepath.Join(folder, name)))
	}
	if err := firstError(err, os.Symlink(version, filepath.Join(folder, "..data"))); err != nil {
		t.Fatal(err)
	}
}

func firstError(all ...error) error {
	for _, err := range all {
		if err != nil {
			return err
		}
	}
	return nil
}

// process is a running program and the address that it has logged.
type process struct {
	cmd     *exec.Cmd
	address string
	ended   chan error
}

// start waits until the program logs its address under that key.
func start(t *testing.T, cmd *exec.Cmd, key string) *process {
	t.Helper()
	log, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &process{cmd: cmd, ended: make(chan error, 1)}
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	lines := bufio.NewScanner(log)
	var seen []string
	for p.address == "" && lines.Scan() {
		var line map[string]any
		_ = json.Unmarshal(lines.Bytes(), &line)
		p.address, _ = line[key].(string)
		seen = append(seen, lines.Text())
	}
	if p.address == "" {
		t.Fatalf("%v has ended:\n%s", cmd.Args, strings.Join(seen, "\n"))
	}
	go func() {
		_, _ = io.Copy(io.Discard, log)
		p.ended <- cmd.Wait()
	}()
	return p
}

func (p *process) stop() error {
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case err := <-p.ended:
		return err
	case <-time.After(patience):
		return fmt.Errorf("it still runs %v after SIGTERM", patience)
	}
}

// answers waits until a path of the admin address answers with status 200, and reads the answer into what, if that is not nil.
func (p *process) answers(t *testing.T, path string, what any) {
	t.Helper()
	last := ""
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p.address+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+token)
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(answer.Body)
		_ = answer.Body.Close()
		last = answer.Status + ": " + string(body)
		if err != nil || answer.StatusCode != http.StatusOK {
			continue
		}
		if what != nil {
			if err := json.Unmarshal(body, what); err != nil {
				t.Fatalf("%s: %v", path, err)
			}
		}
		return
	}
	t.Fatalf("%s does not answer with status 200 but with %s", path, last)
}

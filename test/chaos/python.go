package main

import (
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/test/harness/mapops"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// The SDKs that the function process can be written with.
const (
	functionsGo     = "go"     // the official one
	functionsPython = "python" // this project's
)

//go:embed advice.py function.py mapops.py trips.py
var pythonSources embed.FS

// findPython gives the arguments of env for a Python with this project's SDK, as it is in this checkout. It may have to install one, which is why
// no run calls it: a run has a time limit.
func findPython(ctx context.Context) ([]string, error) {
	python, err := sdks.NewestPython(ctx)
	if err != nil {
		return nil, err
	}
	module, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return nil, fmt.Errorf("find the checkout: %w", err)
	}
	return []string{"PYTHONPATH=" + filepath.Join(filepath.Dir(strings.TrimSpace(string(module))), "python", "src"), python}, nil
}

// startPython starts the function process on that Python. It reads its mood from the file. It has a version of the workflow, or none
// with 0.
func startPython(python []string, dir, topic, service string, tripVersion int) (*functions, error) {
	source := filepath.Join(dir, fmt.Sprint("python-", tripVersion), "function.py")
	if err := os.CopyFS(filepath.Dir(source), pythonSources); err != nil {
		return nil, fmt.Errorf("write the Python functions: %w", err)
	}
	settings, err := json.Marshal(map[string]any{
		"failureRate": failureRate, "lostOf": lostOf, "atOnce": atOnce, "answerPerInput": answerPerInput, "moodFile": moodFile, "tookShared": tookShared,
		"slowest": slowest.Seconds(), "callBudget": budget(tripVersion > 0).Seconds(), "inputTime": inputTime.Seconds(),
		"tripVersion": tripVersion, "misfit": misfit(tripVersion), "attemptsFile": attemptsFile,
		"mapResults": strings.TrimSuffix(topic, "out") + mapops.Results,
	})
	if err != nil {
		return nil, fmt.Errorf("encode the settings of the Python functions: %w", err)
	}
	f, err := newFunctions("env", dir)
	if err != nil {
		return nil, err
	}
	f.readsMoods = true
	f.args = slices.Concat(python, []string{
		source, "--addr", f.addr, "--egress", egressName, "--topic", topic, "--service", service, "--dir", dir, "--settings", string(settings),
	})
	return f, f.start()
}

package sdks

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
)

// Python is python3 with the official Python SDK and aiohttp.
func Python(ctx context.Context) (interpreter string, err error) {
	return get(ctx, "programs", func(i *installer) (string, error) { return i.interpreter(officialPython) })
}

// PythonTools is python3 with what this project's SDK and its tests need, pytest among it, and with what its examples import.
func PythonTools(ctx context.Context) (interpreter string, err error) {
	return get(ctx, "core", (*installer).pythonTools)
}

// Wheels is a folder with the wheels that the pip of python3 needs to build and install ./python, for PIP_FIND_LINKS with PIP_NO_INDEX.
func Wheels(ctx context.Context) (folder string, err error) {
	return get(ctx, "programs", func(i *installer) (string, error) {
		version, err := i.python3Version()
		if err != nil {
			return "", err
		}
		packages := []string{ownNeeds, hatchling}
		return i.folder("python"+version+"-wheels", strings.Join(packages, " "), func(folder string) error {
			python, err := i.pythonTools() // python3 itself may have no pip
			if err != nil {
				return err
			}
			return i.pip(python, slices.Concat([]string{"wheel", "--wheel-dir", folder}, packages)...)
		})
	})
}

// UV is python3 with the module uv, which builds and installs packages.
func UV(ctx context.Context) (interpreter string, err error) {
	return get(ctx, "programs", func(i *installer) (string, error) { return i.interpreter([]string{"uv==0.14.0"}) })
}

// Schemathesis is python3 with the module schemathesis, which tries out an API by its OpenAPI document.
func Schemathesis(ctx context.Context) (interpreter string, err error) {
	return get(ctx, "programs", func(i *installer) (string, error) { return i.interpreter([]string{"schemathesis==4.32.5"}) })
}

// NewestPython is an interpreter of the newest Python that this project's SDK is for, with what that needs.
func NewestPython(ctx context.Context) (interpreter string, err error) {
	return PythonOf(ctx, newestPython)
}

// PythonOf is an interpreter of a version of Python, such as 3.14, with what this project's SDK needs.
func PythonOf(ctx context.Context, version string) (interpreter string, err error) {
	return get(ctx, "kafka", func(i *installer) (string, error) { return i.interpreterOf(version, []string{ownNeeds}) })
}

// ConfluentClient is an interpreter that has Confluent's client for Kafka, with its serializers for the three formats of schema registries.
func ConfluentClient(ctx context.Context) (interpreter string, err error) {
	// The first names the folder, which is better without brackets.
	packages := []string{"fastavro==1.14.0", "confluent-kafka[avro,protobuf,json]==2.16.2", "protobuf==7.37.1", "jsonschema==4.26.0"}
	return get(ctx, "kafka", func(i *installer) (string, error) { return i.interpreterOf(oldestPython, packages) })
}

// PythonLinters is an interpreter of the newest Python with what this project's SDK needs, and with mypy and ruff.
func PythonLinters(ctx context.Context) (interpreter string, err error) {
	return get(ctx, "sdks", func(i *installer) (string, error) { return i.interpreterOf(newestPython, linterPackages) })
}

// Pytest runs the tests of a folder. They write to the temporary folder alone: not beside the tests, and not into the folder that all runs of
// pytest share, where each removes the files of others.
func Pytest(ctx context.Context, interpreter, folder, temporary string, arguments ...string) error {
	cmd := exec.CommandContext(ctx, interpreter, append([]string{"-m", "pytest", "-q", "-p", "no:cacheprovider", "--basetemp", temporary}, arguments...)...)
	cmd.Dir = folder
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run %s: %w\n%s", cmd, err, out)
	}
	return nil
}

func (i *installer) pythonTools() (string, error) {
	version, err := i.python3Version()
	if err != nil {
		return "", err
	}
	return i.environment("python3", slices.Concat(testPackages, []string{openai}), "python"+version+"-"+testPackages[0])
}

// python3Version is the version of python3, such as 3.11. It fails if that is too old for this project's SDK.
func (i *installer) python3Version() (string, error) {
	if err := need("python3", "runs this project's Python SDK ("+oldestPython+" or later, with venv)"); err != nil {
		return "", err
	}
	out, err := askPython3()
	if err != nil {
		return "", fmt.Errorf("ask python3 for its version: %w", err)
	}
	version := string(out)
	if len(version) < len(oldestPython) || version < oldestPython {
		return "", fmt.Errorf("python3 has the version %s, and this project's SDK needs %s or later", version, oldestPython)
	}
	return version, nil
}

// Python3IsTheOldest says whether python3 has the oldest version that this project's SDK supports.
func Python3IsTheOldest() bool {
	version, err := askPython3()
	return err == nil && string(version) == oldestPython
}

// askPython3 asks once, because dozens of tests want an interpreter, and each holds the lock meanwhile.
var askPython3 = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("python3", "-c", "import sys; print('%d.%d' % sys.version_info[:2], end='')").Output()
})

// pip runs a command of pip, such as install.
func (i *installer) pip(interpreter string, arguments ...string) error {
	return i.run("", nil, interpreter, append([]string{"-m", "pip", "--quiet", "--disable-pip-version-check"}, arguments...)...)
}

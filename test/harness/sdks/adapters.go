package sdks

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Many is the mode of a program whose server takes many calls in a request, with the adapter of its language.
const Many = "many"

// What Python code is tested and checked with.
const (
	pytest = "pytest==9.1.1"
	mypy   = "mypy==2.5.0"
	ruff   = "ruff==0.17.8"
)

// hatchling builds this project's Python package. The test of a release needs the version of release/wheels.go.
const hatchling = "hatchling==1.33.0"

// openai is the client library of examples/agent-python. It brings httpx2, which this project's client needs too.
const openai = "openai==3.76.1"

// The packages with which this project's Python SDK is tested, and those with which it is also checked.
var (
	testPackages   = []string{ownNeeds, pytest, "pydantic==2.14.4"}
	linterPackages = []string{ownNeeds, pytest, mypy, ruff, hatchling, openai}
)

// AdapterTools are the paths of the tools that test and lint the adapters and this project's Python SDK.
type AdapterTools struct {
	Python         string // an interpreter with the official SDK, web servers and linters
	ForkPython     string // an interpreter with the fork of the official SDK
	OldestPython   string // the oldest interpreter that this project's SDK supports, with the packages of its tests
	NewestPython   string // the newest such interpreter
	BothSDKsPython string // an interpreter with the official SDK and the dependencies of this project's SDK
	NodeModules    string // the folder node_modules of the JavaScript adapter
}

// Adapters installs the tools for the tests of the adapters. The argument sources is the path of test/sdks/functions.
func Adapters(ctx context.Context, sources string) (tools AdapterTools, err error) {
	err = withInstaller(ctx, "sdks", sources, func(i *installer) error {
		packages := append(officialPython[:len(officialPython):len(officialPython)], "starlette==1.11.2", "uvicorn==0.58.0", mypy, ruff)
		if tools.Python, err = i.interpreter(packages); err != nil {
			return err
		}
		if tools.ForkPython, err = i.interpreter(forkPython); err != nil {
			return err
		}
		if tools.OldestPython, err = i.interpreterOf(oldestPython, testPackages); err != nil {
			return err
		}
		if tools.NewestPython, err = i.interpreterOf(newestPython, linterPackages); err != nil {
			return err
		}
		if tools.BothSDKsPython, err = i.interpreter(append(officialPython[:len(officialPython):len(officialPython)], ownNeeds, pytest)); err != nil {
			return err
		}
		if tools.NodeModules, err = i.adapterModules(); err != nil {
			return err
		}
		return i.adapterJars()
	})
	return tools, err
}

// NodeModules installs only the folder AdapterTools.NodeModules, which has TypeScript and the SDK.
func NodeModules(ctx context.Context, sources string) (folder string, err error) {
	err = withInstaller(ctx, "sdks", sources, func(i *installer) error {
		folder, err = i.adapterModules()
		return err
	})
	return folder, err
}

// adapter is a file or folder of the adapters.
func (i *installer) adapter(path ...string) string {
	return filepath.Join(append([]string{i.sources, "..", "..", "..", "adapters"}, path...)...)
}

// adapterModules installs what the package.json of the adapter names.
func (i *installer) adapterModules() (string, error) {
	if err := need("npm", "installs what the JavaScript adapter is tested with"); err != nil {
		return "", err
	}
	manifest, err := os.ReadFile(i.adapter("javascript", "package.json"))
	if err != nil {
		return "", fmt.Errorf("read what the JavaScript adapter needs: %w", err)
	}
	folder, err := i.folder("javascript-adapter", string(manifest), func(folder string) error {
		if err := copyFile(i.adapter("javascript", "package.json"), filepath.Join(folder, "package.json")); err != nil {
			return err
		}
		return i.run(folder, nil, "npm", "install", "--silent", "--no-audit", "--no-fund", "--ignore-scripts")
	})
	return filepath.Join(folder, "node_modules"), err
}

// adapterJars fills Maven's own folder with what the Java adapter is built and tested with. Only a test that runs gets all of it.
func (i *installer) adapterJars() error {
	if err := need("mvn", "builds and tests the Java adapter"); err != nil {
		return err
	}
	project, err := os.ReadFile(i.adapter("java", "pom.xml"))
	if err != nil {
		return fmt.Errorf("read what the Java adapter needs: %w", err)
	}
	_, err = i.folder("java-adapter", string(project), func(folder string) error {
		if err := os.CopyFS(folder, os.DirFS(i.adapter("java"))); err != nil {
			return fmt.Errorf("copy the Java adapter: %w", err)
		}
		return i.run(folder, nil, "mvn", "-q", "-B", "test", "-Dtest=ServersTest$Jdk#aRequestMayHaveNoCalls")
	})
	return err
}

// pythonMany is the program of the official Python SDK with the adapter's folder in its path.
func (i *installer) pythonMany() (Program, error) {
	p, err := python(officialPython)(i)
	p.Env = append(p.Env, "PYTHONPATH="+i.adapter("python", "src"))
	return p, err
}

// javaMany compiles the part of the adapter that needs nothing but the JDK and the SDK, and adds it to the program's class path.
func (i *installer) javaMany() (Program, error) {
	p, err := i.java()
	if err != nil {
		return p, err
	}
	classes := 1 + slices.Index(p.Command, "-cp")
	arguments, recipe := []string{"-cp", p.Command[classes], "-d", ""}, ""
	for _, name := range []string{"Frames.java", "InvalidMessageException.java", "ManyCalls.java", "JdkCalls.java"} {
		file := i.adapter("java", "src", "main", "java", "org", "statefunkafka", "calls", name)
		text, err := os.ReadFile(file)
		if err != nil {
			return p, fmt.Errorf("read the Java adapter: %w", err)
		}
		arguments, recipe = append(arguments, file), recipe+string(text)
	}
	folder, err := i.folder("java-many", recipe, func(folder string) error {
		arguments[3] = folder
		return i.run("", nil, "javac", arguments...)
	})
	p.Command[classes] = strings.Join([]string{folder, p.Command[classes]}, string(os.PathListSeparator))
	return p, err
}

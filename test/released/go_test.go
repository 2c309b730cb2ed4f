package released

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// goPackages are those that programs import. Each is a suite.
var goPackages = []string{"statefun", "statefun/statefuntest", "embedded", "module"}

var (
	testsTheManual = regexp.MustCompile(`(^guide|_doc)_test\.go$`).MatchString
	goFailure      = regexp.MustCompile(`(?m)^ *--- FAIL: (\S+)`)
)

func TestGoTestsOfTheLastRelease(t *testing.T) {
	t.Parallel()
	for _, name := range goPackages {
		t.Run(name, func(t *testing.T) { goTests(t, name, "", nil).check(t, name) })
	}
}

// goTests runs the last release's tests of a package on today's code, in which planted replaces files.
// Only is a pattern for -test.run. Each test that must fail runs alone, because its panic would end all others.
func goTests(t *testing.T, name, only string, planted map[string]string) (o outcome) {
	t.Helper()
	folder := filepath.Join(process.Unpack(t, root, process.LastRelease()), name)
	mustFail, replace := listed(t, name), map[string]string{}
	maps.Copy(replace, planted)
	for _, path := range testFiles(t, today(t, name)) {
		replace[path] = "" // hides the file
	}
	for _, path := range testFiles(t, folder) {
		if file := filepath.Base(path); slices.Contains(mustFail, file) {
			o.failures = append(o.failures, file)
		} else if !testsTheManual(file) {
			replace[today(t, name+"/"+file)] = path
		}
	}
	program := compileTests(t, name, replace)
	var skipped []string
	for _, test := range mustFail {
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
		skipped = append(skipped, pattern)
		if command(t, folder, program, "-test.timeout=10m", "-test.run="+pattern).Run() != nil {
			o.failures = append(o.failures, test)
		}
	}
	o.run(t, command(t, folder, program, "-test.timeout=20m", "-test.run="+only, "-test.skip="+strings.Join(skipped, "|")), goFailure)
	return o
}

func testFiles(t *testing.T, folder string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	if err != nil || paths == nil {
		t.Fatalf("%s has no tests: %v", folder, err)
	}
	return paths
}

// compileTests uses an overlay, so the tree stays as it is, and the build cache has all other packages.
func compileTests(t *testing.T, name string, replace map[string]string) (program string) {
	t.Helper()
	text, err := json.Marshal(map[string]any{"Replace": replace})
	must(t, err)
	overlay, program := filepath.Join(t.TempDir(), "overlay.json"), filepath.Join(t.TempDir(), "released.test")
	must(t, os.WriteFile(overlay, text, 0o600))
	out, err := command(t, root, "go", "test", "-c", "-vet=off", "-tags=synctests", "-overlay", overlay, "-o", program, "./"+name).CombinedOutput()
	if err != nil {
		t.Fatalf("the release's tests of %s do not compile: mend the code, or see test/released/differences.txt: %v\n%s", name, err, out)
	}
	return program
}

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// example is the tests of a small checkout. Each prints its name, and fails if FAIL has its folder.
const example = `package example

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func ran(t *testing.T) {
	fmt.Println("ran", t.Name())
	if os.Getenv("FAIL") == "" {
		return
	}
	if folder, _ := os.Getwd(); strings.HasSuffix(folder, os.Getenv("FAIL")) {
		t.Error("planted")
	}
}

func TestQuick(t *testing.T)    { ran(t) }
func TestLong(t *testing.T)     { ran(t) }
func TestLongName(t *testing.T) { ran(t) }

func TestSeeds(t *testing.T) {
	for _, seed := range []string{"1", "2", "3", "21"} {
		t.Run(seed, ran)
	}
}
`

// output collects what several commands print at once.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func smallCheckout(t *testing.T, table string, folders ...string) (runner, error) {
	t.Helper()
	top := t.TempDir()
	files := map[string]string{"go.mod": "module example.org/m\n\ngo 1.26\n", "test/slow.txt": table}
	for _, folder := range folders {
		files[folder+"/example_test.go"] = example
	}
	for name, text := range files {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(top, name)), 0o755))
		must(t, os.WriteFile(filepath.Join(top, name), []byte(text), 0o644))
	}
	return newRunner(top)
}

func TestGoRunsTheTestsAndSubtestsOfATier(t *testing.T) {
	r, err := smallCheckout(t, `[test]
./...
./test/a TestLong/none
[programs]
./test/a TestLong
./test/a TestSeeds/(2|3)
[kafka]
./test/...
[test]
./test/a
`, "test/a")
	must(t, err)
	for name, want := range map[string][]string{
		"test":     {"TestLong", "TestLongName", "TestQuick", "TestSeeds/1", "TestSeeds/21"}, // the body of TestLong runs for its subtest
		"programs": {"TestLong", "TestSeeds/2", "TestSeeds/3"},
	} {
		var out output
		r.out, r.flags = &out, []string{"-v"}
		tier, _ := findTier(name)
		_, err := r.run(t.Context(), tier)
		must(t, err)
		var got []string
		for _, found := range regexp.MustCompile(`(?m)^ran (\S+)`).FindAllStringSubmatch(out.text.String(), -1) {
			got = append(got, found[1])
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("the tier %s has run %v, want %v", name, got, want)
		}
		if !regexp.MustCompile(`(?m)^ +\d+\.\d +\d+\.\d  test/a$`).MatchString(out.text.String()) {
			t.Errorf("the tier %s has not printed the times of its package:\n%s", name, &out.text)
		}
	}
	kafka, _ := findTier("kafka")
	if _, err := r.run(t.Context(), kafka); err == nil {
		t.Error("a tier without tests has passed")
	}
}

func TestAFailureInAnyTierFailsThemAll(t *testing.T) {
	const table = "[race]\n./...\n[programs]\n./test/a\n[kafka sdks]\n./test/b\n[deploy]\n./test/c\n"
	const background, foreground = "internal/worker", "invoker"
	for _, failing := range []string{"", "test/a", "test/c", background, foreground} {
		r, err := smallCheckout(t, table, "test/a", "test/b", "test/c", background, foreground)
		must(t, err)
		t.Setenv("FAIL", failing)
		var out output
		r.out, r.flags = &out, []string{"-run=TestQuick"}
		err = r.runOthers(t.Context())
		if failed := failing != ""; (err != nil) != failed || strings.Contains(out.text.String(), "planted") != failed {
			t.Errorf("with a failure in %q, the tiers have ended with %v:\n%s", failing, err, &out.text)
		}
	}
}

func TestAnInterruptedRunHasNotPassed(t *testing.T) {
	r, err := smallCheckout(t, "[race programs kafka sdks deploy]\n./...\n", "internal/worker", "invoker")
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r.out = &output{}
	if err := r.runOthers(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("the tiers have ended with %v, want their interruption", err)
	}
}

func TestGoCachesOnlyTheResultsOfTheEngine(t *testing.T) {
	r, err := smallCheckout(t, "[test]\n./...\n", "engine", "test/a")
	must(t, err)
	var out *output
	for range 2 {
		out = &output{}
		r.out = out
		_, err := r.run(t.Context(), allTiers[0])
		must(t, err)
	}
	cached := regexp.MustCompile(`(\S+)\s+\(cached\)`).FindAllStringSubmatch(out.text.String(), -1)
	if len(cached) != 1 || cached[0][1] != "example.org/m/engine" {
		t.Errorf("the second run has printed:\n%s", &out.text)
	}
}

func TestAMistakeInTheTableIsRefused(t *testing.T) {
	for table, want := range map[string]string{
		"[test]\n./...\n[program]\n./test/a\n": `test/slow.txt:4: there is no tier "program"`,
		"./test/a\n":                           "test/slow.txt:1: cannot read",
		"[programs]\nTestLong\n":               "test/slow.txt:2: cannot read",
		"[programs]\n./a TestLong TestQuick\n": "test/slow.txt:2: cannot read",
		"[programs]\npython/tests/test_a.py\n": "test/slow.txt:2: cannot read",
	} {
		if _, err := smallCheckout(t, table); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the table %q gives %v, want %s", table, err, want)
		}
	}
}

package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// playNamed makes the runs "good", "bad" and "last", and interrupts the one that is named. It returns the runs that were made, and the output.
func playNamed(t *testing.T, path, version string, resume bool, interrupted string) (made []string, output string) {
	t.Helper()
	kept, err := openResults(path, version, resume)
	if err != nil {
		t.Fatal(err)
	}
	defer kept.file.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var printed strings.Builder
	s := suite{results: kept, progress: &printed}
	for _, name := range []string{"good", "bad", "last"} {
		o, err := s.once(ctx, name, name, func() (o outcome, _ error) {
			made = append(made, name)
			switch name {
			case interrupted:
				interrupt()
			case "bad":
				o.Violations = []violation{{"lost", "input 9"}}
			}
			return o, nil
		})
		if (err != nil) != (name == interrupted) || o.good() == (name == "bad") {
			t.Errorf("the run %s gives %+v and the error %v", name, o, err)
		}
	}
	return made, printed.String()
}

func TestASuiteGoesOnAfterAnInterruption(t *testing.T) {
	for name, c := range map[string]struct {
		version string
		resume  bool
		want    []string
	}{
		"a bad run stays bad":          {"one", true, []string{"last"}},
		"a change repeats the bad run": {"two", true, []string{"bad", "last"}},
		"a new start repeats all":      {"one", false, []string{"good", "bad", "last"}},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "7.jsonl")
			playNamed(t, path, "one", false, "last")
			whole, _ := os.ReadFile(path)
			if err := os.WriteFile(path, append(whole, `{"command":"la`...), 0o644); err != nil {
				t.Fatal(err)
			}
			if made, output := playNamed(t, path, c.version, c.resume, ""); !slices.Equal(made, c.want) || !strings.Contains(output, "lost×1") {
				t.Errorf("made the runs %v, want %v, and the bad one in the output:\n%s", made, c.want, output)
			}
			if made, _ := playNamed(t, path, c.version, true, ""); len(made) > 0 {
				t.Errorf("a complete suite made the runs %v", made)
			}
		})
	}
}

func TestResultsThatAreMissingOrInUseAreRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "7.jsonl")
	if _, err := openResults(path, "one", true); err == nil {
		t.Error("a suite goes on that has never begun")
	}
	first, err := openResults(path, "one", false)
	if err != nil {
		t.Fatal(err)
	}
	defer first.file.Close()
	if _, err := openResults(path, "one", false); err == nil {
		t.Error("two suites write one file")
	}
}

func TestAFailedSimulationFailsTheSuite(t *testing.T) {
	o, err := simulateBatch(t.Context(), "false", "", filepath.Join(t.TempDir(), "log"))
	if err != nil || (report{Simulations: []outcome{o}}).good() {
		t.Errorf("the outcome is %+v, and the error %v", o, err)
	}
}

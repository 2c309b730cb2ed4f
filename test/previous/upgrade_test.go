package previous

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A step is one instruction of the changelog, carried out on the files of the last release.
type step struct {
	quotation string // from a section "Before you upgrade" that is newer than the release
	edits     []edit
	removes   []string // the promised names that are gone, spelt as findNames reports them
}

// An edit replaces a text wherever it stands in some files. One of them at least must have the text.
type edit struct {
	files    string // a path from the top of the release, or a pattern of filepath.Match
	old, new string
}

// upgrade applies steps to the release in a folder, if today's changelog has their quotations.
func upgrade(folder, changelog string, steps []step) error {
	released, err := os.ReadFile(filepath.Join(folder, "CHANGELOG.md"))
	if err != nil {
		return err
	}
	for _, s := range steps {
		quotation := oneLine(s.quotation)
		if quotation == "" || !strings.Contains(upgradeAdvice(changelog), quotation) {
			return fmt.Errorf("no section \"Before you upgrade\" of CHANGELOG.md has %q", s.quotation)
		}
		if strings.Contains(upgradeAdvice(string(released)), quotation) {
			return fmt.Errorf("the release's own changelog has %q: quote a step that is new since then", s.quotation)
		}
		for _, e := range s.edits {
			if err := e.apply(folder); err != nil {
				return err
			}
		}
	}
	return nil
}

// adapt applies edits that have no quotation.
func adapt(folder string, edits []edit) error {
	for _, e := range edits {
		if !strings.HasSuffix(e.files, "_test.go") {
			return fmt.Errorf("%s is no Go test, so its edit needs a step of the changelog", e.files)
		}
		if err := e.apply(folder); err != nil {
			return err
		}
	}
	return nil
}

var heading = regexp.MustCompile(`(?m)^#{1,3} `)

// upgradeAdvice returns the sections "Before you upgrade" of a changelog, each as one line.
func upgradeAdvice(changelog string) string {
	var sections []string
	for _, section := range heading.Split(changelog, -1) {
		if text, is := strings.CutPrefix(section, "Before you upgrade\n"); is {
			sections = append(sections, oneLine(text))
		}
	}
	return strings.Join(sections, "\n")
}

// oneLine lets a quotation match however the changelog is wrapped.
func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

func (e edit) apply(folder string) error {
	files, err := fs.Glob(os.DirFS(folder), e.files)
	if err != nil {
		return fmt.Errorf("find %s: %w", e.files, err)
	}
	found := false
	for _, file := range files {
		if !isFromRelease(file) {
			return fmt.Errorf("%s is today's file, and only those of the release can be edited", file)
		}
		path := filepath.Join(folder, file)
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if e.old == "" || !strings.Contains(string(text), e.old) {
			continue
		}
		found = true
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(string(text), e.old, e.new)), 0o644); err != nil {
			return err
		}
	}
	if !found {
		return fmt.Errorf("%s of the release does not have %q", e.files, e.old)
	}
	return nil
}

const (
	releasedChangelog = "## Unreleased\n\n### Before you upgrade\n\n- Name the replier.\n"
	laterChangelog    = "## Unreleased\n\n- Timers are faster.\n\n### Before you upgrade\n\n- State the order\n  of a backlog.\n\n" +
		"## 0.9.0\n\n- Go has workflows.\n\n### Before you upgrade\n\n- Name the replier.\n"
)

// smallRelease returns a folder with a few files of a release, and one of today's product.
func smallRelease(t *testing.T) (folder string) {
	t.Helper()
	folder = t.TempDir()
	for file, text := range map[string]string{
		"CHANGELOG.md": releasedChangelog, "docs/a.txt": "App() App()", "docs/b.txt": "App()", "docs/c.txt": "Map()",
		"examples/a.py": "App()", "test/docs/a_test.go": "App()", "sf/app.go": "App()",
	} {
		write(t, filepath.Join(folder, file), text)
	}
	return folder
}

func TestAStepChangesItsFilesAndNothingElse(t *testing.T) {
	folder := smallRelease(t)
	must(t, upgrade(folder, laterChangelog, []step{{quotation: "State the order of a backlog", edits: []edit{{"docs/*.txt", "App()", "App(order)"}}}}))
	must(t, adapt(folder, []edit{{"test/docs/*_test.go", "App()", "NewApp()"}}))
	for file, want := range map[string]string{
		"docs/a.txt": "App(order) App(order)", "docs/b.txt": "App(order)", "docs/c.txt": "Map()",
		"examples/a.py": "App()", "test/docs/a_test.go": "NewApp()",
	} {
		if got := read(t, filepath.Join(folder, file)); got != want {
			t.Errorf("%s has %q, want %q", file, got, want)
		}
	}
}

func TestAWrongStepIsRefused(t *testing.T) {
	const quotation = "State the order"
	right := edit{"docs/a.txt", "App()", "App(order)"}
	for name, c := range map[string]struct {
		quotation string
		edit      edit
		want      string
	}{
		"no quotation":                 {" ", right, "no section"},
		"an invented quotation":        {"Choose an order", right, "no section"},
		"a quotation above the advice": {"Timers are faster", right, "no section"},
		"a quotation below the advice": {"Go has workflows", right, "no section"},
		"a step of the release itself": {"Name the replier", right, "own changelog"},
		"a text that is not there":     {quotation, edit{"docs/c.txt", "App()", ""}, "does not have"},
		"no old text":                  {quotation, edit{"docs/a.txt", "", "x"}, "does not have"},
		"a file that is not there":     {quotation, edit{"docs/d.txt", "App()", ""}, "does not have"},
		"a file of today's product":    {quotation, edit{"sf/app.go", "App()", ""}, "today's file"},
	} {
		err := upgrade(smallRelease(t), laterChangelog, []step{{quotation: c.quotation, edits: []edit{c.edit}}})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want an error with %q", name, err, c.want)
		}
	}
	if err := adapt(smallRelease(t), []edit{right}); err == nil {
		t.Error("a page was edited without a quotation")
	}
}
